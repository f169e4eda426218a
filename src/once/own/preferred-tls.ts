import { databaseError } from '../../adapters/errors.ts';

/**
 * What `pg` and `mysql2` report if the server has no TLS, or the handshake fails. Postgres sends 28000 if `pg_hba.conf` only admits
 * this user without TLS.
 */
const TLS_REFUSED =
  /^(?:HANDSHAKE_(?:NO_SSL_SUPPORT|SSL_ERROR)|ERR_SSL_\w+|EPROTO|28000) |does not support SSL/;

/**
 * Uses TLS if the server offers it, without checking its certificate, as `psql` and `mysql` do. This is for a URL that doesn't
 * mention TLS. The application's client may have it in its own options, and its records must not travel in plain text after a switch
 * to `onceStore`.
 *
 * @param settings the settings with which `connect` opens each new connection
 */
export function preferringTls<Connection>(
  settings: { ssl?: unknown },
  connect: () => Promise<Connection>,
): () => Promise<Connection> {
  const tls = { rejectUnauthorized: false };
  settings.ssl = tls;
  return async () => {
    try {
      return await connect().catch((error) => {
        const { code, message } = databaseError(error);
        if (!TLS_REFUSED.test(`${code} ${message || error?.message}`)) throw error;
        settings.ssl = false;
        return connect();
      });
    } catch (error) {
      // The server that is there after an outage may have TLS.
      settings.ssl = tls;
      throw error;
    }
  };
}
