/** The table only interrupts a sample during its outside call. A purchase must also survive a fault between any two steps. */
import { describe, expect, it } from 'vitest';
import { assemble } from '../samples/assemble.ts';
import { havePostgres } from '../support/servers/postgres-server.ts';
import { Scene } from './scene.ts';

const ONCE_STORE = assemble('// sample: const store = onceStore\n', 'docs/tasks/once.md');

/** Each instance buys seat 1 under its own name. Instance b also runs the job that settles reservations. */
const frameWith = (declinedBuyer: string) => `import { writeSync } from 'node:fs';
  const { pawl, pool, serve } = openClients();
  function freeze() {
    if (process.env.NAME !== 'a') return;
    writeSync(1, 'frozen');
    process.kill(process.pid, 'SIGSTOP');
  }
  const payments = {
    async charge(buyer, { idempotencyKey }) {
      const declined = buyer === '${declinedBuyer}';
      await outside(declined ? 'declined' : buyer + ':' + idempotencyKey);
      return { id: idempotencyKey, declined };
    },
  };
${ONCE_STORE}
  process.on('closed', () => store.close());
  // sample: async function buySeat
  // sample: async function settleReservations
  if (process.env.NAME !== 'a') {
    // sample: 'settle-reservations'
  }
  serve((buyer) => buySeat(1, buyer));`;

const SHORTER_LIMITS = {
  "onCrash: 'repeat'": '$&, runMs: 5000',
  '*/5 * * * *': '* * * * * *',
};

/** The statement before which instance a freezes. */
const BEFORE_RESERVING = 'const reserve =';
const AFTER_RESERVING = {
  'between the reservation and once': 'const charge = await once(',
  'between the start of once and the charge': 'await outside(',
  'between the charge and its record': 'return { id: idempotencyKey',
  'between the record and the confirmation': '\n    await pawl.transaction(',
};

/** Lets buyer a get as far as `statement`. @returns a function that resumes a paused buyer, and waits for the response */
async function interrupt(scene: Scene, statement: string, fault: string): Promise<() => Promise<unknown>> {
  await scene.start({ ...SHORTER_LIMITS, [statement]: 'freeze(); $&' }, {});
  const request = scene.first.request();
  await scene.until('a is frozen', () => scene.first.process.output.includes('frozen'));
  if (fault === 'killed') await scene.first.kill();
  return () => {
    scene.first.signal('SIGCONT');
    return request;
  };
}

async function expectOnlyOwnerPaid(scene: Scene, owner: string): Promise<void> {
  // The provider charges once for each idempotency key.
  const charges = new Set(scene.outside.calls.map(({ what }) => what).filter((what) => what !== 'declined'));
  expect(await scene.query('SELECT buyer FROM booking')).toEqual([owner]);
  expect(await scene.query(`SELECT buyer || ':' || charge_id FROM booking`)).toEqual([...charges]);
}

function itSells(title: string, declinedBuyer: string, play: (scene: Scene) => Promise<void>): void {
  it.concurrent(title, { timeout: 300_000 }, async ({ onTestFinished }) => {
    const scene = new Scene({
      page: 'docs/tasks/reservations.md',
      kind: 'server',
      frame: frameWith(declinedBuyer),
    });
    onTestFinished(() => scene.stop());
    await play(scene);
  });
}

describe.skipIf(!havePostgres()).each(['killed', 'paused'])(
  'two buyers want one seat, and the first is %s (docs/tasks/reservations.md)',
  (fault) => {
    itSells('between the check and the reservation: only the second buyer pays', '', async (scene) => {
      const resume = await interrupt(scene, BEFORE_RESERVING, fault);
      await scene.second.succeeds();
      await resume();
      await expectOnlyOwnerPaid(scene, 'b');
    });

    for (const [moment, statement] of Object.entries(AFTER_RESERVING))
      for (const isDeclined of [false, true]) {
        const outcome = isDeclined ? 'frees the seat if the card is declined' : 'completes the purchase';
        itSells(`${moment}: the job ${outcome}`, isDeclined ? 'a' : '', async (scene) => {
          const pending = () => scene.query('SELECT buyer FROM booking WHERE charge_id IS NULL');
          const resume = await interrupt(scene, statement, fault);
          await scene.second.succeeds();
          expect(scene.second.story).toMatch(/taken$/);
          expect(await pending()).toEqual(['a']);

          await scene.query(`UPDATE booking SET reserved_at = now() - interval '6 minutes'`);
          await scene.until('the reservation is settled', async () => (await pending()).length === 0, 500);
          await scene.second.succeeds();
          await resume();
          if (fault === 'paused') expect(scene.first.story).toBe(isDeclined ? 'declined' : 'booked');
          await expectOnlyOwnerPaid(scene, isDeclined ? 'b' : 'a');
        });
      }
  },
);
