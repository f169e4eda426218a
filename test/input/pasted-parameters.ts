import { pem } from '../support/servers/tls-servers.ts';

/**
 * The parameters of a connection string, what happens, and the parameter that Pawl warns about, if any. Pawl either connects with
 * or without TLS, or throws an error that matches the pattern. The server's authority is only trusted where a row names it.
 */
export type Row = readonly [query: string, outcome: 'plain' | 'tls' | RegExp, warnsAbout?: string];

const [CA, CERT, KEY, MISSING] = ['ca', 'client', 'client-key', 'missing'].map(pem);
const UNTRUSTED = /unable to verify/;

export const POSTGRES: readonly Row[] = [
  ['ssl=false', 'plain'],
  ['ssl=False', 'plain'],
  ['ssl=true&ssl=disable', 'plain'],
  ['ssl=no-verify', 'tls'],
  ['ssl=require', UNTRUSTED],
  ['ssl=TRUE&uselibpqcompat=true', UNTRUSTED],
  ['ssl={"rejectUnauthorized":false}', /ssl parameter/],
  ['ssl=require&sslmode=disable', 'plain', 'ssl'],
  ['ssl=false&sslmode=no-verify', 'tls', 'ssl'],
  [`ssl=true&sslmode=verify-full&sslrootcert=${CA}`, 'tls'],
  [`sslrootcert=${CA}&sslcert=${CERT}&sslkey=${KEY}`, 'tls'],
  ['sslrootcert=system', UNTRUSTED],
  ['sslrootcert=system&sslmode=require&uselibpqcompat=true', UNTRUSTED],
  ['sslrootcert=system&sslmode=no-verify', /sslmode.*sslrootcert/],
  ['sslrootcert=system&ssl=0', /ssl .*sslrootcert/],
  [`sslrootcert=${MISSING}`, /file for sslrootcert/],
  [`sslcert=${CERT}&sslkey=${CA}&sslpassword=s3cret`, /sslcert and sslkey/],
  [`sslcert=${CA}`, UNTRUSTED, 'sslcert'],
  [`sslmode=DISABLED&sslrootcert=${CA}`, 'tls', 'sslmode'],
  ['sslmode=verify-ca&uselibpqcompat=true', /requires specifying a CA with sslrootcert/],
  ['sslmode=require&uselibpqcompat=true&channel_binding=require', 'tls', 'channel_binding'],
  ['sslnegotiation=yes', /Invalid sslnegotiation/],
  ['sslMode=Require', /"sslMode".*plain text.*sslmode=verify-full/],
  ['ssl-mode=PREFERRED', 'tls', 'ssl-mode'],
  [`ssl_ca=${CA}`, /"ssl_ca".*plain text/],
  ['sslaccept=strict', /"sslaccept".*sslmode=verify-full/],
  ['sslaccept=strict&sslmode=require&uselibpqcompat=true', /"sslaccept".*not be verified/],
  ['sslaccept=accept_invalid_certs', 'tls', 'sslaccept'],
  ['useSSL=false', 'plain'],
  ['query_timeout=0', 'tls'],
  ['query_timeout=30s', /whose query_timeout/],
  ['statement_timeout=false', /"statement_timeout"/],
  ['lock_timeout=86400s', 'tls', 'lock_timeout'],
  ['options=-c%20nonsense%3D1', /"nonsense"/],
  ['replication=true', /replication/],
  ['port=abc', /port parameter/],
  ['pgbouncer=true&connection_limit=1&connect_timeout=10&keepalives=1&application_name=007', 'tls'],
];

export const MYSQL: readonly Row[] = [
  ['ssl=false', 'plain'],
  ['ssl-mode=REQUIRED', 'tls'],
  ['verifyServerCertificate=false', 'tls'],
  ['rejectUnauthorized=true', /"rejectUnauthorized".*verifyIdentity/],
  ['useSSL=true&serverTimezone=UTC', 'tls'],
  [`sslaccept=strict&sslcert=${CA}`, 'tls'],
  ['ssl={"rejectUnauthorized":true}', UNTRUSTED],
  ['ssl={"rejectUnauthorized":false}', 'tls'],
  ['ssl={passphrase:s3cret}', /ssl parameter is valid JSON/],
  ['ssl={"minVersion":"1.2"}', /ssl parameter/],
  ['ssl=require', /SSL profile/],
  ['sslrootcert=system', /file for sslrootcert/],
  [`ssl-cert=${CERT}&ssl-key=${CA}`, /ssl-cert and ssl-key/],
  ['connectTimeout=60000&reconnect=true&compress=false', 'tls'],
  ['connectTimeout=60s', 'tls', 'connectTimeout'],
  ['connectTimeout=-1', /whose connectTimeout/],
  ['charset=utf8mb4,utf8', /Unknown charset/],
  ['connectionLimit=-1', 'tls'],
  ['charset=utf16', /whose charset/],
  ['user=root&password=s3cret', /without "password"/],
  ['port=1', /without "port"/],
];

export const MONGODB: readonly Row[] = [
  ['retryWrites=true&w=majority&appName=007&maxIdleTimeMS=120000', 'plain'],
  ['ssl=false', 'plain'],
  [`ssl=true&tlsCAFile=${CA}`, 'tls'],
  ['tls=true&tlsInsecure=true', 'tls'],
  [`tlsCAFile=${CA}`, /"tlsCAFile".*plain text.*tls=true/],
  [`tls=false&tlsCAFile=${CA}`, 'plain', 'tlsCAFile'],
  ['ssl=require', /ssl must be/],
  ['ssl=true&ssl_cert_reqs=CERT_NONE', /"ssl_cert_reqs"/],
  ['tlsCertificateKeyFilePassword=a&s3cret=b', /unsupported options/],
  [`tls=true&tlsCAFile=${MISSING}`, /file for tlsCAFile/],
  [`tls=true&tlsCertificateKeyFile=${CERT}`, /whose tlsCertificateKeyFile/],
  ['connectTimeoutMS=soon', /Expected connectTimeoutMS/],
  ['compressors=snappy', /snappy compression/],
];

export const REDIS: readonly Row[] = [
  ['tls=false', 'plain'],
  ['tls=true', /tls parameter/],
  ['ssl=false', 'plain'],
  ['ssl=true', /"ssl".*plain text.*rediss:/],
  ['connectTimeout=60000', 'plain'],
  ['connectTimeout=0&socketTimeout=0&family=0', 'plain'],
  ['connectTimeout=60s', /whose connectTimeout/],
  ['commandTimeout=1', 'plain', 'commandTimeout'],
  ['enableOfflineQueue=false', 'plain', 'enableOfflineQueue'],
  ['reconnectOnError=true', 'plain', 'reconnectOnError'],
  ['monitor=false', 'plain'],
  ['monitor=true', /"monitor"/],
  ['protocol=3&replyMapping=resp3', /replyMapping is only/],
];
