import { createPool } from 'mysql2/promise';
import { mysqlFence } from 'pawl/fences/mysql';
import { haveMariadb, MariadbServer } from '../../support/servers/mariadb-server.ts';
import { haveMysql, MysqlServer } from '../../support/servers/mysql-server.ts';
import { READ } from '../clients/sql.ts';
import { type Deployment, HOST, newName } from './database.ts';

const reset = (name: string) => [
  `CREATE DATABASE ${name}`,
  `CREATE TABLE ${name}.invoice (id int PRIMARY KEY, total int NOT NULL)`,
  `INSERT INTO ${name}.invoice VALUES (1, 0)`,
];

const grantsFor = (user: string) => [
  `CREATE USER ${user}@'${HOST}'`,
  `GRANT SELECT, UPDATE ON invoice TO ${user}@'${HOST}'`,
  `GRANT SELECT, INSERT, UPDATE ON pawl_fence TO ${user}@'${HOST}'`,
];

function deployment(have: () => boolean, server: MysqlServer | MariadbServer): Deployment {
  const open = async () => {
    const name = newName();
    const url = (user: string, port: number) => `mysql://${user}@${HOST}:${port}/${name}`;
    const root = createPool(server.address);
    for (const statement of reset(name)) await root.query(statement);
    await root.end();
    const admin = createPool(url('root', server.port));
    const fence = mysqlFence();
    return {
      server: { host: HOST, port: server.port },
      async address({ proxyPort = server.port, restricted = false } = {}) {
        const user = restricted ? newName() : 'root';
        if (restricted) {
          await fence.migrate(admin);
          for (const statement of grantsFor(user)) await admin.query(statement);
        }
        return { dialect: 'mysql', url: url(user, proxyPort) };
      },
      value: async () => (await admin.query(READ))[0][0].total,
      raise: (resource, token) => fence.migrate(admin).then(() => fence.raise(admin, resource, token)),
      forget: (below) => fence.forget(admin, below),
      stop: () => admin.end(),
    };
  };
  return { have, start: () => server.start(), stop: () => server.stop(), reserve: async () => open };
}

export const LEAN = [
  '--skip-log-bin',
  '--performance-schema=OFF',
  '--innodb-flush-method=nosync',
  '--max-connections=500',
];

/** A server cannot start again, so each test file makes its own. */
export const newMysql = () => deployment(haveMysql, new MysqlServer(LEAN));
export const newMariadb = () => deployment(haveMariadb, new MariadbServer());
