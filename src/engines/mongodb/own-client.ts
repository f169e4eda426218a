import type { MongoClient, MongoClientOptions } from 'mongodb';

/** The options that say how to reach and trust a server. All others are about the program's own queries. */
const ACCESS =
  `replicaSet directConnection family lookup hints localAddress autoSelectFamily autoSelectFamilyAttemptTimeout
  keepAliveInitialDelay proxyHost proxyPort proxyUsername proxyPassword runtimeAdapters
  tls tlsCAFile tlsCRLFile tlsCertificateKeyFile ca crl cert key pfx passphrase servername ciphers ecdhCurve minDHSize
  secureContext secureProtocol ALPNProtocols rejectUnauthorized checkServerIdentity allowPartialTrustChain pskCallback`.split(
    /\s+/,
  );
/** The driver refuses these options without `mongodb+srv://`. */
const SRV = ['srvServiceName', 'srvAllowedHostsSuffix', 'srvHostValidator'];

/**
 * Makes a client with the same driver, servers and account as `model`, but with a connection pool of its own. `model` need not be
 * connected, and does not change.
 */
export function ownClient(model: MongoClient, own: MongoClientOptions): MongoClient {
  const { srvHost, hosts, loadBalanced, dbName } = model.options;
  const names = srvHost === undefined ? ACCESS : [...ACCESS, ...SRV];
  const access = Object.fromEntries(Object.entries(model.options).filter(([name]) => names.includes(name)));
  const list = hosts.map((host) => (host.socketPath ? encodeURIComponent(host.socketPath) : String(host)));
  const place = srvHost === undefined ? `mongodb://${list}` : `mongodb+srv://${srvHost}`;
  const url = `${place}/${encodeURIComponent(dbName)}${loadBalanced ? '?loadBalanced=true' : ''}`;
  const Client = driverClassOf(model);
  return new Client(url, { ...access, ...accountOf(model), ...own });
}

/** A subclass may have another constructor. The driver's class is the last one that has the method `startSession`. */
function driverClassOf(model: MongoClient): typeof MongoClient {
  let prototype = Object.getPrototypeOf(model);
  while ('startSession' in Object.getPrototypeOf(prototype)) prototype = Object.getPrototypeOf(prototype);
  return prototype.constructor;
}

function accountOf({ options }: MongoClient): MongoClientOptions {
  if (options.credentials === undefined) return {};
  const { username, password, source, mechanism, mechanismProperties } = options.credentials;
  // Unless the program names the database of the account, a DNS record can.
  const asksDns = options.srvHost !== undefined && Reflect.get(options, 'userSpecifiedAuthSource') === false;
  return {
    ...(username ? { auth: { username, password } } : {}),
    ...(asksDns ? {} : { authSource: source }),
    authMechanism: mechanism,
    authMechanismProperties: mechanismProperties,
  };
}
