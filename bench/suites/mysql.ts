/** Locks and the fence on MySQL and MariaDB servers that flush each commit. */
import { createPool, type PoolConnection } from 'mysql2/promise';
import { haveMariadb, MariadbServer } from '../../test/support/servers/mariadb-server.ts';
import { haveMysql, MysqlServer } from '../../test/support/servers/mysql-server.ts';
import { urlFor } from '../distance.ts';
import { compareHandOvers, compareLocks, type Lock, measureMemory, pawlLocks } from '../locks.ts';
import { perRelease } from '../packages.ts';
import { resources, started, suite } from '../resources.ts';
import { isChosen } from '../settings.ts';
import { withoutTls } from '../tls.ts';
import { compareTasks } from '../turns.ts';

/** MySQL's defaults, which the tests' server lowers. */
const DEFAULTS = [
  '--innodb-flush-log-at-trx-commit=1',
  '--sync-binlog=1',
  '--innodb-doublewrite=ON',
  '--innodb-redo-log-capacity=100M',
];
const MARIADB_DEFAULTS = ['--innodb-flush-log-at-trx-commit=1', '--innodb-log-file-size=96M'];

await suite(haveMysql() && haveMariadb(), async () => {
  if (isChosen('MySQL')) await measure('MySQL', await started(new MysqlServer(DEFAULTS)));
  if (isChosen('MariaDB')) await measure('MariaDB', await started(new MariadbServer(MARIADB_DEFAULTS)));
});

async function measure(title: string, server: { readonly address: string }): Promise<void> {
  const address = await urlFor(withoutTls(server.address));
  await measureMemory(title, address);
  const newPool = () => resources.adopt(createPool(address), (opened) => opened.end());
  const pool = newPool();
  await pool.query('CREATE TABLE record (name VARBINARY(255) PRIMARY KEY, value BLOB)');
  await pool.query('CREATE TABLE invoice (id INT PRIMARY KEY, total INT)');
  await pool.query('INSERT INTO invoice VALUES (1, 0)');

  const getLock: Lock = () => {
    const own = newPool();
    return async (name, callback) => {
      const connection = await own.getConnection();
      await connection.query('SELECT GET_LOCK(?, 3600)', [name]);
      await callback();
      await connection.query('SELECT RELEASE_LOCK(?)', [name]);
      connection.release();
    };
  };
  const insertAndDelete: Lock = () => async (name, callback) => {
    await pool.query(`INSERT INTO record VALUES (?, 'held')`, [name]);
    await callback();
    await pool.query('DELETE FROM record WHERE name = ?', [name]);
  };
  const locks = { ...(await pawlLocks(() => address)), GET_LOCK: getLock };
  await compareLocks(title, { ...locks, 'insert and delete, flushed': insertAndDelete });
  await compareHandOvers(title, locks);

  const update = (tx: PoolConnection) => tx.query('UPDATE invoice SET total = total + 1 WHERE id = 1');
  const writes = {
    ...(await perRelease(async (release) => {
      const fence = (await release.load('pawl/fences/mysql')).mysqlFence();
      return (id: number) => fence.transaction(pool, `invoice:${id}`, BigInt(id), update);
    })),
    'plain transaction': async () => {
      const connection = await pool.getConnection();
      await connection.beginTransaction();
      await update(connection);
      await connection.commit();
      connection.release();
    },
  };
  await compareTasks(`${title}: a fenced write with a new token`, writes, [1]);
}
