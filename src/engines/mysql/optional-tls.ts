import { connect, isIP, type Socket } from 'node:net';

/** The settings of a connection, which `mysql2` passes to its option `stream`, and reads again when the server has greeted it. */
interface Config {
  host: string | undefined;
  ssl?: { readonly verifyIdentity?: boolean; readonly rejectUnauthorized?: boolean } | false;
  readonly port: number;
  readonly keepAliveInitialDelay?: number;
  readonly pool?: { readonly config: { connectionConfig: Config } };
}

const HEADER_BYTES = 4;
const PROTOCOL_VERSION = 10;
/** The capability flag with which a server offers TLS. */
const CLIENT_SSL = 0x800;

/**
 * Returns the option `stream` of `mysql2`, which opens the TCP socket of each connection. With `triesTls`, a connection uses TLS if
 * its server offers it, without verifying the certificate, as `mysql` does and `mysql2` can't. Asking a server that has no TLS would
 * abort a handshake, and MariaDB blocks a host after 100 of those.
 *
 * Relies on these tests in `tls-assumptions.test.ts`:
 * - "decides on TLS by the settings that it has passed to stream, as they are when the greeting arrives"
 * - "takes the settings of a pool's next connection from connectionConfig"
 */
export function socketOpener(triesTls: boolean): (options: { config: Config }) => Socket {
  // `mysql2` reuses its TLS context and session for as long as it gets the same object.
  const unverified = { rejectUnauthorized: false };
  return ({ config }) => {
    stopSharing(config);
    const { host = 'localhost', port, keepAliveInitialDelay } = config;
    const socket = connect(port, host).setNoDelay().setKeepAlive(true, keepAliveInitialDelay);
    onGreeting(socket, (offersTls) => {
      if (triesTls) config.ssl = offersTls && unverified;
      if (config.ssl && !config.ssl.verifyIdentity && isIP(host)) hideHost(config);
    });
    return socket;
  };
}

/**
 * In older versions, such as 3.14, all connections of a pool share one object. A connection without TLS would then take itself for
 * encrypted if another one is, and send its password in plain text. So the pool gets a copy for its next connection.
 */
function stopSharing(config: Config): void {
  const ofPool = config.pool?.config;
  if (ofPool?.connectionConfig === config)
    ofPool.connectionConfig = Object.create(
      Object.getPrototypeOf(config),
      Object.getOwnPropertyDescriptors(config),
    );
}

/**
 * Older versions send even an IP address as the server's name, which Node rejects. So they see no host while they start TLS:
 * https://github.com/sidorares/node-mysql2/pull/3835
 */
function hideHost(config: Config): void {
  const { host } = config;
  config.host = undefined;
  queueMicrotask(() => (config.host = host));
}

/** Calls back just before the driver reads the server's first packet, unless that is an error, which the driver reports. */
function onGreeting(socket: Socket, callback: (offersTls: boolean) => void): void {
  let received = Buffer.alloc(0);
  const read = (data: Buffer) => {
    received = Buffer.concat([received, data]);
    const end = HEADER_BYTES + (received.length < HEADER_BYTES ? 0 : received.readUIntLE(0, 3));
    if (received.length < end) return;
    socket.off('data', read);
    const flags = capabilitiesIn(received.subarray(HEADER_BYTES, end));
    if (flags !== undefined) callback((flags & CLIENT_SSL) !== 0);
  };
  socket.prependListener('data', read);
}

/** The lower capability flags in a server's greeting, or `undefined` for any other packet. */
export function capabilitiesIn(packet: Buffer): number | undefined {
  const versionEnd = packet.indexOf(0, 1);
  // The version's text is followed by its terminator, the connection's ID (4 bytes), a part of the nonce (8) and a filler.
  const at = versionEnd + 14;
  if (packet[0] !== PROTOCOL_VERSION || versionEnd < 0 || at + 2 > packet.length) return undefined;
  return packet.readUInt16LE(at);
}

/** A handshake that OpenSSL has rejected. `mysql2` gives a reset connection the same code. */
export const NO_COMMON_TLS = /^HANDSHAKE_SSL_ERROR(?!.*cert).*SSL routines/is;
export const NO_COMMON_TLS_ADVICE =
  'Pawl uses TLS if the server offers it, and needs TLS 1.2 or later. To connect without TLS, add ssl=false or sslmode=disable to the connection string';

/** Adds advice to the driver's error if the TLS handshake has failed, because the user may never have asked for TLS. */
export function addTlsAdvice<Failure extends Error & { readonly code?: unknown }>(error: Failure): Failure {
  if (NO_COMMON_TLS.test(`${error.code} ${error.message}`))
    error.message = `${error.message.trim()} (${NO_COMMON_TLS_ADVICE})`;
  return error;
}
