import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { LocalServer } from '../../../packages/lab/src/torture/servers/local-server.ts';
import { CondaPackage, installedOnce } from './installed-once.ts';
import { copyFolder } from './made-once.ts';
import { isLeftOut, versionOf } from './pinned-build.ts';
import { freePort } from './server-tools.ts';

const VERSION = versionOf('MySQL');
const MYSQL = new CondaPackage('mysql-server', VERSION);

// `--user` is ignored unless root starts the server. All servers of a machine share the limit of the kernel's asynchronous I/O.
const SMALL = [
  '--no-defaults',
  '--user=root',
  // MySQL before 8.0.30 only knows the first of these options.
  VERSION.startsWith('8.0.') ? '--innodb-log-file-size=4M' : '--innodb-redo-log-capacity=8M',
  '--innodb-use-native-aio=OFF',
  '--innodb-doublewrite=OFF',
  '--innodb-flush-log-at-trx-commit=0',
  '--sync-binlog=0',
];

// MySQL 8.0.19 takes up to seconds to plan the query of `vanishedGuards`, which the tests of guards send hundreds of times.
const QUICK_PLANS = VERSION === '8.0.19' ? ['--optimizer-search-depth=4'] : [];

/** Whether this machine has MySQL itself. If it is missing, this function tries to install it from conda-forge first. */
export function haveMysql(): boolean {
  if (isLeftOut('MySQL') || !MYSQL.have()) return false;
  emptyData();
  return true;
}

/** The data folder that every new server copies. Creating it blocks this process, so {@link haveMysql} does that early. */
function emptyData(): string {
  const initialize = `echo 'CREATE DATABASE test;' > init.sql; "$@" --initialize-insecure --datadir="$PWD/data" --init-file="$PWD/init.sql"`;
  return join(installedOnce(`mysql-data-${VERSION}`, initialize, MYSQL.program('mysqld'), ...SMALL), 'data');
}

/** A MySQL server with an empty database `test`, and a user `root` without a password. */
export class MysqlServer extends LocalServer {
  readonly #more: readonly string[];

  /** @param more more options for `mysqld`, such as `--server-id=2` */
  constructor(more: readonly string[] = []) {
    super('MySQL');
    this.#more = more;
  }

  /** The address of the database `test` on this server. */
  get address(): string {
    return `mysql://root@127.0.0.1:${this.port}/test`;
  }

  /** Starts the server. After `kill`, starts it again with its data and its port. */
  async start(): Promise<void> {
    const mysqld = MYSQL.program('mysqld');
    if (this.port === 0) await this.#createData();
    this.port ||= await freePort();
    const args = [
      ...SMALL,
      `--datadir=${this.data}`,
      `--port=${this.port}`,
      '--bind-address=127.0.0.1',
      `--socket=${join(this.folder, 'mysqld.sock')}`,
      '--mysqlx=OFF',
      ...QUICK_PLANS,
      ...this.#more,
    ];
    await this.run(mysqld, args, /ready for connections/);
  }

  async #createData(): Promise<void> {
    await copyFolder(emptyData(), this.data);
    // This file has the server's UUID, which must differ between a source and its replica.
    await rm(join(this.data, 'auto.cnf'));
  }
}
