import { DatabaseSync } from 'node:sqlite';
import { expect, it } from 'vitest';
import { once, sqliteOnceStore } from '../../src/once/index.ts';
import { Bench } from '../cli/cli.ts';

const bench = new Bench();
const pawlOnce = (...args) => bench.run('once', '--db', bench.db, ...args);

it('pawl once finish records the value of PAWL_ONCE_UNRECORDED (docs/troubleshooting.md)', async () => {
  using db = new DatabaseSync(bench.db);
  const pay = (charge) => once(sqliteOnceStore(db), 'order-7', charge, { onCrash: 'refuse', runMs: 3000 });
  const error = await pay(() => {
    db.exec('PRAGMA query_only = ON');
    return { id: 'ch_1' };
  }).catch((thrown) => thrown);
  expect(error.code).toBe('PAWL_ONCE_UNRECORDED');
  db.exec('PRAGMA query_only = OFF');

  const list = async () => JSON.parse((await pawlOnce('ls', '--json')).stdout);
  await expect.poll(list).toHaveLength(1);
  const [{ key, run }] = await list();
  await pawlOnce('finish', key, '--run', run, '--value', JSON.stringify(error.value));
  expect(await pay(() => expect.unreachable())).toEqual({ id: 'ch_1' });
});
