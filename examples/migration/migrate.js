import { setTimeout as sleep } from 'node:timers/promises';

const STEPS = [
  ['add-currency', "ALTER TABLE product ADD currency text NOT NULL DEFAULT 'EUR'"],
  ['add-stock', 'ALTER TABLE product ADD stock int NOT NULL DEFAULT 0'],
  // A second run of this step would not fail. It would spoil the data.
  ['prices-in-cents', 'ALTER TABLE product ALTER price TYPE int USING price * 100'],
];

/** A replica that hangs in one step for this long is cut off. */
const STEP_MS = 300_000;

/** Runs the steps that no replica has run yet. Resolves when the schema is current. */
export function migrate(pawl, pool) {
  const options = { ttlMs: 5000, waitMs: 600_000, maxHoldMs: STEP_MS, fenced: true };
  return pawl.withLock('migrate', options, async (lease) => {
    // Read through the fence too: from now on, it refuses the steps of earlier holders.
    const done = await lease.transaction(pool, async (tx) => {
      await tx.query('CREATE TABLE IF NOT EXISTS migration (name text PRIMARY KEY)');
      return (await tx.query('SELECT name FROM migration')).rows.map(({ name }) => name);
    });
    for (const [name, statement] of STEPS) {
      if (done.includes(name)) continue;
      await lease.transaction(pool, async (tx) => {
        await tx.query(statement);
        await tx.query('INSERT INTO migration VALUES ($1)', [name]);
      });
      lease.extendHold(STEP_MS);
      console.log(`applied ${name}`);
      // Gives you the time to pause or kill this process between two steps.
      await sleep(Number(process.env.WORK_MS ?? 0));
    }
  });
}
