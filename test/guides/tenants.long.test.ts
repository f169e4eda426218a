/** The table only interrupts the sweep. It must also follow tenants who change their minds, before and during a run. */
import { describe, expect, it } from 'vitest';
import { havePostgres } from '../support/servers/postgres-server.ts';
import { Scene } from './scene.ts';

/** A request sets the digest of tenant 2 to the time in the table `wish`. Each sweep prints a line when it has ended. */
const FRAME = `
  const { pawl, pool, serve } = openClients();
  async function sendDigest(id, { signal }) {
    const { rows } = await pool.query('SELECT fault FROM tenant WHERE id = $1', [id]);
    await outside(id, rows[0]?.fault === 'ignores its signal' ? undefined : signal);
    if (rows[0]?.fault === 'throws') throw new Error('bounced');
  }
  // sample: function setDigestTime
  // sample: function sweepDigests
  serve(async () => setDigestTime(2, (await pool.query('SELECT at FROM wish')).rows[0].at, 'UTC'));`;

const SHORTER_LIMITS = {
  "'* * * * *', sweepDigests":
    "'* * * * * *', (lease) => sweepDigests(lease).then(() => console.log('swept'))",
};

const SQL = `ALTER TABLE tenant ADD fault text;
  CREATE TABLE wish (at time); INSERT INTO wish VALUES (NULL);
  INSERT INTO tenant SELECT id, timezone('UTC', now() - interval '1 hour'), 'UTC' FROM generate_series(1, 3) AS id`;

const sent = ({ outside }: Scene) => outside.calls.map(({ what }) => Number(what));
const output = ({ first, second }: Scene) => first.process.output + second.process.output;

/** Makes all tenants due, in the order of their IDs, as after an outage of three days. */
const makeDue = (scene: Scene) =>
  scene.query(`UPDATE tenant SET digest_due = now() - interval '3 days' + id * interval '1 second'`);

/** Waits until a sweep has both begun and ended. */
async function sweep(scene: Scene): Promise<void> {
  const count = () => output(scene).split('swept').length;
  const before = count();
  await scene.until('two sweeps have ended', () => count() >= before + 2);
}

/** Has tenant 2 choose a time that is this far from now, or switch the digest off. */
async function choose(scene: Scene, fromNow: string | null): Promise<void> {
  const at = fromNow === null ? 'NULL' : `timezone('UTC', now() + interval '${fromNow}')`;
  await scene.query(`UPDATE wish SET at = ${at}`);
  expect(await scene.second.request()).toBe(true);
}

/** Stops a sweep at the digest of tenant 1, after it has listed all three. @returns the instance that runs it */
async function holdSweep(scene: Scene) {
  scene.outside.set('hangs', (id) => id === '1');
  await makeDue(scene);
  await scene.until('the first digest has begun', () => sent(scene).length > 0);
  return scene.outside.calls[0].by === scene.first.name ? scene.first : scene.second;
}

function itSweeps(title: string, play: (scene: Scene) => Promise<void>, replacements = {}): void {
  it.concurrent(title, { timeout: 300_000 }, async ({ onTestFinished }) => {
    const scene = new Scene({ page: 'docs/tasks/tenants.md', kind: 'server', frame: FRAME, sql: SQL });
    onTestFinished(() => scene.stop());
    await scene.start({ ...SHORTER_LIMITS, ...replacements }, {});
    await play(scene);
  });
}

describe.skipIf(!havePostgres())('the sweep of the digests (docs/tasks/tenants.md)', () => {
  itSweeps('sends nothing when a digest is switched on, and one at the chosen time', async (scene) => {
    await choose(scene, '-1 minute');
    await sweep(scene);
    expect(sent(scene)).toEqual([]);
    await choose(scene, '8 seconds');
    const [due] = await scene.query('SELECT digest_due FROM tenant WHERE id = 2');
    await scene.until('the digest is sent', () => sent(scene).length > 0);
    expect(Date.now()).toBeGreaterThanOrEqual(Number(due));
    await sweep(scene);
    expect(sent(scene)).toEqual([2]);
    const [next] = await scene.query('SELECT digest_due FROM tenant WHERE id = 2');
    expect(next - due).toBe(86_400_000);
  });

  for (const [what, change] of Object.entries({
    'changes the time': (scene) => choose(scene, '1 hour'),
    'switches the digest off': (scene) => choose(scene, null),
    leaves: (scene) => scene.query('DELETE FROM tenant WHERE id = 2'),
  }))
    itSweeps(`skips a tenant who ${what} during a run`, async (scene) => {
      await holdSweep(scene);
      await change(scene);
      scene.outside.set('works');
      await sweep(scene);
      expect(sent(scene)).toEqual([1, 3]);
    });

  itSweeps('sends the remaining digests after a kill, and repeats none', async (scene) => {
    await (await holdSweep(scene)).kill();
    await sweep(scene);
    expect(sent(scene)).toEqual([1, 2, 3]);
  });

  itSweeps(
    'repeats no digest when a paused instance continues with its old list',
    async (scene) => {
      const paused = await holdSweep(scene);
      paused.signal('SIGSTOP');
      await sweep(scene);
      const before = paused.process.output.length;
      scene.outside.set('works');
      paused.signal('SIGCONT');
      await scene.until('its sweep has ended', () => paused.process.output.includes('swept', before));
      expect(sent(scene)).toEqual([1, 2, 3]);
    },
    // A pause can also begin just after these checks, so the claim alone must be enough.
    { '!lease.held || lease.finishRequested.aborted': 'false', 'lease.extendHold(60_000);': '' },
  );

  itSweeps('logs a tenant whose digest throws, and serves the others', async (scene) => {
    await scene.query(`UPDATE tenant SET fault = 'throws' WHERE id = 1`);
    await makeDue(scene);
    await sweep(scene);
    expect(sent(scene)).toEqual([1, 2, 3]);
    expect(output(scene)).toContain('The digest of tenant 1 failed. Error: bounced');
  });

  itSweeps(
    'serves the others after maxHoldMs if a digest hangs and ignores its signal',
    async (scene) => {
      await scene.query(`UPDATE tenant SET fault = 'ignores its signal' WHERE id = 1`);
      await holdSweep(scene);
      await sweep(scene);
      expect(sent(scene)).toEqual([1, 2, 3]);
    },
    { 'extendHold(60_000)': 'extendHold(5000)', 'maxHoldMs: 60_000': 'maxHoldMs: 5000' },
  );
});
