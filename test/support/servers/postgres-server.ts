import { execFile } from 'node:child_process';
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import {
  lackForPostgres,
  PostgresServer as PlainPostgres,
} from '../../../packages/lab/src/torture/servers/postgres.ts';
import { madeOnce } from './made-once.ts';
import { isLeftOut, PINNED } from './pinned-build.ts';
import { freePort, havePackage, works } from './server-tools.ts';

/** Whether this machine has Postgres. If it is missing, this function tries to install Debian's package first. */
export function havePostgres(): boolean {
  return !isLeftOut('Postgres') && havePackage('postgresql', () => lackForPostgres() === undefined);
}

/** Whether this machine has `pg_repack`. Installing it can upgrade Postgres, which breaks the servers that are running. */
export function haveRepack(): boolean {
  return havePackage('postgresql-15-repack', () => works('pg_repack', ['--version']));
}

/** A Postgres server for tests. It can also use TLS, or be a standby. */
export class PostgresServer extends PlainPostgres {
  readonly #settings: readonly string[];

  /** @param settings additional lines for `postgresql.conf` */
  constructor(settings: readonly string[] = []) {
    super();
    this.#settings = settings;
  }

  protected override async createData(): Promise<void> {
    if (!havePostgres()) throw new Error('Postgres is not installed.');
    // A pinned build can be in a new temporary folder on each run.
    const build = PINNED?.server === 'Postgres' ? PINNED.version : this.bin;
    await madeOnce(`postgres${build}${this.spawnOptions.uid ?? ''}`, this.data, () => super.createData());
    for (const line of this.#settings) appendFileSync(join(this.data, 'postgresql.conf'), `${line}\n`);
  }

  /** Restarts the server so that it accepts connections with and without TLS, or only those with a client certificate. */
  async useTls({ needsCertificate = false } = {}): Promise<void> {
    await this.kill();
    for (const [name, pem] of [
      ['ca.crt', 'ca'],
      ['server.crt', 'server'],
      ['server.key', 'server-key'],
    ] as const) {
      const file = join(this.data, name);
      // Postgres refuses a key that others can read, or that belongs to another user.
      writeFileSync(file, readFileSync(new URL(`../../server/tls/${pem}.pem`, import.meta.url)), {
        mode: 0o600,
      });
      this.own(file);
    }
    appendFileSync(join(this.data, 'postgresql.conf'), 'ssl = on\n');
    if (needsCertificate) {
      appendFileSync(join(this.data, 'postgresql.conf'), "ssl_ca_file = 'ca.crt'\n");
      writeFileSync(join(this.data, 'pg_hba.conf'), 'hostssl all all all trust clientcert=verify-ca\n');
    }
    await this.start();
  }

  /** Starts this server as a standby of the server on `primaryPort`. It begins with a copy of that server's data. */
  async startAsStandby(primaryPort: number): Promise<void> {
    this.port = await freePort();
    const from = ['-h', '127.0.0.1', '-p', `${primaryPort}`, '-U', 'postgres'];
    await this.#runTool('pg_basebackup', [
      ...from,
      '-D',
      this.data,
      '-R',
      '-X',
      'stream',
      '-c',
      'fast',
      '--no-sync',
    ]);
    await this.start();
  }

  /** Stops the server in an orderly way, so that its next start needs no recovery. */
  async shutDown(): Promise<void> {
    await this.#runTool('pg_ctl', ['stop', '-D', this.data, '-m', 'fast', '-w']);
  }

  /** Makes this standby the primary. Data that the standby has not received is lost. */
  async promote(): Promise<void> {
    await this.#runTool('pg_ctl', ['promote', '-D', this.data, '-w']);
  }

  async #runTool(program: string, args: readonly string[]): Promise<void> {
    await promisify(execFile)(join(this.bin, program), args, this.spawnOptions);
  }
}
