import { once } from 'node:events';
import { createServer } from 'node:http';
import { DatabaseSync } from 'node:sqlite';
import { expect, it, onTestFinished } from 'vitest';
import { fencedFetch, nodeFence } from '../../src/fences/http/index.ts';
import { postgresFence } from '../../src/fences/postgres/index.ts';
import { sqliteFence } from '../../src/fences/sqlite/index.ts';
import { connect, parseToken } from '../../src/index.ts';
import { Bench } from '../cli/cli.ts';
import { emptyPostgres } from '../fences/guarded-databases.ts';
import { CHECKOUT } from '../samples/assemble.ts';
import { havePostgres } from '../support/servers/postgres-server.ts';

const PAGE = CHECKOUT.read('docs/reference/fences-by-hand.md');
const STALE = expect.objectContaining({ code: 'PAWL_STALE_TOKEN' });
const bench = new Bench();

it('S7: a token column rejects an earlier holder (docs/reference/fences-by-hand.md)', () => {
  using db = new DatabaseSync(':memory:');
  const [, type, update] = /`([^`]+)` column for the token: `(.*?)`/.exec(PAGE);
  db.exec(`CREATE TABLE invoice (id INT, paid INT, token ${type}); INSERT INTO invoice (id) VALUES (42)`);
  expect([9n, 10n, 9n, 10n].map((token) => db.prepare(update).run({ token }).changes)).toEqual([1, 1, 0, 1]);
});

it.skipIf(!havePostgres())(
  'S7: the middleware rejects a stale token with Postgres as its store (examples/fenced-http.md)',
  async () => {
    const { db } = await emptyPostgres();
    const [, source] = /For Postgres, pass `(.*?)`/.exec(CHECKOUT.read('examples/fenced-http.md'));
    const store = new Function('fence', 'pool', `return ${source}`)(postgresFence(), db);
    const server = createServer(nodeFence({ store, resource: () => 'a' }, (_, response) => response.end()));
    await once(server.listen(0, '127.0.0.1'), 'listening');
    onTestFinished(() => void server.close());
    const send = async (token) =>
      (await fencedFetch({ token })(`http://127.0.0.1:${server.address().port}`)).status;
    expect([await send(7n), await send(6n), await send(8n)]).toEqual([200, 409, 200]);
  },
);

it("S7: a later lease makes the token in pawl run's environment stale (docs/reference/fences-by-hand.md)", async () => {
  using db = new DatabaseSync(':memory:');
  const { stdout } = await bench.run('run', 'report', '--', 'sh', '-c', 'echo "$PAWL_LOCK $PAWL_TOKEN"');
  const [resource, token] = stdout.trim().split(' ');
  const write = () => sqliteFence(db).transaction(resource, parseToken(token), () => {});
  write();
  await using pawl = await connect(bench.db);
  await pawl.transaction('report', db, () => {});
  expect(write).toThrow(STALE);
});

it('S7: token-floor lets holders write again after a forged token (docs/reference/fences-by-hand.md)', async () => {
  using db = new DatabaseSync(bench.path('data.db'));
  const forge = () => sqliteFence(db).raise('a', 2n ** 60n);
  await using pawl = await connect(bench.db);
  forge();
  await expect(pawl.transaction('a', db, () => {})).rejects.toThrow(STALE);
  expect(await bench.run('token-floor', '--from', bench.path('data.db'))).toMatchObject({ code: 0 });
  await pawl.transaction('a', db, () => {});
  expect(forge).toThrow(STALE);
});
