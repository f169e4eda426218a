import { describe, it } from 'vitest';
import { Scene } from '../guides/scene.ts';
import { havePostgres } from '../support/servers/postgres-server.ts';

const SEND = 'await outside(id);';
const MARK = "await query('UPDATE message SET is_sent = true WHERE id = $1', [id]);";

/** The page's sample, with a step that publishes one message. */
const frameWith = (statements: string) => `const pool = openPool();
  pool.options.allowExitOnIdle = true;
  async function publishNextBatch(lease) {
    const query = (text, values) => lease.transaction(pool, (tx) => tx.query(text, values));
    const { rows } = await query('SELECT id FROM message WHERE NOT is_sent ORDER BY id LIMIT 1');
    for (const { id } of rows) { ${statements} }
  }
  // sample: pawl.lead`;

describe.skipIf(!havePostgres())(
  'a leader that dies while it waits for the broker (docs/tasks/leader.md)',
  () => {
    it.concurrent.for([
      ['loses the message if it has already marked it as sent', MARK + SEND, ['2']],
      ['leaves the message to its successor if it marks it afterwards', SEND + MARK, ['1', '2']],
    ])('%s', { timeout: 180_000 }, async ([, statements, confirmed], { expect, onTestFinished }) => {
      const scene = new Scene({
        page: 'docs/tasks/leader.md',
        kind: 'loop',
        sql: 'CREATE TABLE message AS SELECT generate_series(1, 2) AS id, false AS is_sent',
        frame: frameWith(statements),
      });
      onTestFinished(() => scene.stop());
      const { outside } = scene;
      outside.set('hangs');
      await scene.start({}, {});
      await scene.until('the leader calls the broker', () => outside.calls.length > 0);
      await [scene.first, scene.second].find(({ name }) => name === outside.calls[0].by).kill();
      await scene.until('the broker has dropped the message', () => outside.calls[0].state === 'abandoned');
      outside.set('works');

      const unsent = () => scene.query('SELECT id FROM message WHERE NOT is_sent');
      const received = () =>
        outside.calls.filter(({ state }) => state === 'succeeded').map(({ what }) => what);
      await scene.until('the last message has arrived', () => received().includes('2'));
      await expect.poll(unsent).toEqual([]);
      expect(received()).toEqual(confirmed);
    });
  },
);
