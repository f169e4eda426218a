import type { Client, ClientConfig } from 'pg';

interface LoginError extends Error {
  readonly code?: string;
  readonly routine?: string;
}

type Connected = (error?: LoginError | null) => void;

/** The codes and messages of a failed handshake or login, which might have succeeded without TLS. */
const MAY_BE_DUE_TO_TLS =
  /^(?:28...|EPROTO|ERR_SSL_\w+) |authentication|login rejected|SASL: |before secure TLS connection/;

/**
 * Returns a class of clients that ask for TLS without verifying the certificate, as `psql` does and `pg` can't. If the server
 * declines, that one connection starts again without TLS. Nothing is remembered, because the next connection may reach another server.
 *
 * Relies on these tests in `tls-assumptions.test.ts`:
 * - "reports a server without TLS in these words"
 * - "names the routine that has rejected a login"
 * - "connects again after it has been given the fields of a new client"
 */
export function withOptionalTls(Base: typeof Client): typeof Client {
  class OptionalTlsClient extends Base {
    readonly #settings: ClientConfig;

    constructor(settings: ClientConfig) {
      super({ ...settings, password: settings.password, ssl: { rejectUnauthorized: false } });
      this.#settings = settings;
    }

    /** Like that of `pg`, this returns a promise unless it gets a callback. */
    override connect(callback?: unknown): never {
      if (typeof callback === 'function') return this.#connect(callback as Connected) as never;
      return new Promise((resolve, reject) =>
        this.#connect((error) => (error ? reject(error) : resolve(this))),
      ) as never;
    }

    /** Calls back synchronously, because a pool only then listens for errors, and one may follow the login in the same packet. */
    #connect(callback: Connected): void {
      const finish: Connected = (error) => {
        // If `pg` itself gives up, as for a missing password, it leaves the socket open, which would keep the process running.
        if (error) this.connection.stream.destroy();
        callback(error);
      };
      super.connect((error?: LoginError | null) => {
        if (!error || !declinesTls(error) || Reflect.get(this, '_ending'))
          return finish(error && withAdvice(error));
        this.#startAgainWithoutTls();
        super.connect(finish);
      });
    }

    /** A client can only connect once, and its pool already holds this one. So it takes the state of a new one, but keeps its listeners. */
    #startAgainWithoutTls(): void {
      this.connection.removeAllListeners().on('error', () => {});
      this.connection.stream.destroy();
      const { password } = this.#settings;
      const plain = new Base({ ...this.#settings, password, ssl: false, sslnegotiation: 'postgres' });
      for (const [name, value] of Object.entries(plain))
        if (!name.startsWith('_event')) Reflect.set(this, name, value);
    }
  }
  return OptionalTlsClient as typeof Client;
}

/**
 * Whether the server has no TLS, or `pg_hba.conf` doesn't admit this user with it. It says both before it asks for a password. A failed
 * login through LDAP or PAM has the same code, but another routine, and must not send its password again in plain text.
 */
function declinesTls({ code, routine, message }: LoginError): boolean {
  return (
    message === 'The server does not support SSL connections' ||
    (code === '28000' && routine === 'ClientAuthentication')
  );
}

/** A server may only have an old version of TLS, or ask for a password only with TLS. The user hasn't asked for TLS, and wouldn't suspect it. */
function withAdvice(error: LoginError): LoginError {
  if (MAY_BE_DUE_TO_TLS.test(`${error.code} ${error.message}`))
    error.message = `${error.message.trim()} (Pawl used TLS because the server offers it. To connect without TLS, add sslmode=disable to the connection string)`;
  return error;
}
