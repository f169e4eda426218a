import { randomBytes } from 'node:crypto';
import { Client } from 'pg';
import { inject } from 'vitest';

declare module 'vitest' {
  interface ProvidedContext {
    /** The port of the shared Postgres server. */
    postgresPort: number;
  }
}

/**
 * An empty database on the Postgres server that all test files share. The server is removed after the last test.
 *
 * Roles and `pg_stat_activity` belong to the whole server, so other tests see them too. A test that stops the server or changes
 * its settings needs its own `PostgresServer`.
 */
export class PostgresDatabase {
  readonly name = `test_${randomBytes(6).toString('hex')}`;
  readonly port = inject('postgresPort');
  readonly url = `postgres://postgres@127.0.0.1:${this.port}/${this.name}`;

  /** @param encoding such as `LATIN1`. Default: the server's, which is UTF8. */
  async create(encoding?: string): Promise<void> {
    const options =
      encoding === undefined ? '' : `ENCODING '${encoding}' LC_COLLATE 'C' LC_CTYPE 'C' TEMPLATE template0`;
    const admin = new Client({ host: '127.0.0.1', port: this.port, user: 'postgres', database: 'postgres' });
    await admin.connect();
    await admin.query(`CREATE DATABASE ${this.name} ${options}`).finally(() => admin.end());
  }
}
