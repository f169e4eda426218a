/** Locks and the fence on a MySQL that flushes each commit. */
import { createPool, type PoolConnection } from 'mysql2/promise';
import { haveMysql, MysqlServer } from '../../test/fences/mysql-server.ts';
import { compareHandOvers, compareLocks, type Lock, measureMemory, pawlLocks } from '../locks.ts';
import { TODAY } from '../packages.ts';
import { resources, started, suite } from '../resources.ts';
import { compareTasks } from '../turns.ts';

/** MySQL's defaults, which the tests' server lowers. */
const DEFAULTS = [
  '--innodb-flush-log-at-trx-commit=1',
  '--sync-binlog=1',
  '--innodb-doublewrite=ON',
  '--innodb-redo-log-capacity=100M',
];

await suite(haveMysql(), async () => {
  const { address } = await started(new MysqlServer(DEFAULTS));
  await measureMemory('MySQL', address);
  const newPool = () => resources.adopt(createPool(address), (opened) => opened.end());
  const pool = newPool();
  await pool.query('CREATE TABLE record (name VARBINARY(255) PRIMARY KEY, value BLOB)');
  await pool.query('CREATE TABLE invoice (id INT PRIMARY KEY, total INT)');
  await pool.query('INSERT INTO invoice VALUES (1, 0)');

  const getLock: Lock = () => {
    const own = newPool();
    return async (name, work) => {
      const connection = await own.getConnection();
      await connection.query('SELECT GET_LOCK(?, -1)', [name]);
      await work();
      await connection.query('SELECT RELEASE_LOCK(?)', [name]);
      connection.release();
    };
  };
  const insertAndDelete: Lock = () => async (name, work) => {
    await pool.query(`INSERT INTO record VALUES (?, 'held')`, [name]);
    await work();
    await pool.query('DELETE FROM record WHERE name = ?', [name]);
  };
  const locks = { ...(await pawlLocks(() => address, [TODAY])), GET_LOCK: getLock };
  await compareLocks('MySQL', { ...locks, 'insert and delete, flushed': insertAndDelete });
  await compareHandOvers('MySQL', locks);

  const fence = (await TODAY.load('pawl/fences/mysql')).mysqlFence();
  const update = (tx: PoolConnection) => tx.query('UPDATE invoice SET total = total + 1 WHERE id = 1');
  const writes = {
    Pawl: (id: number) => fence.transaction(pool, `invoice:${id}`, BigInt(id), update),
    'plain transaction': async () => {
      const connection = await pool.getConnection();
      await connection.beginTransaction();
      await update(connection);
      await connection.commit();
      connection.release();
    },
  };
  await compareTasks('MySQL: a fenced write with a new token', writes, [1]);
});
