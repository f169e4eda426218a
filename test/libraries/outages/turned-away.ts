import assert from 'node:assert/strict';
import { postgresOnceStore } from 'pawl/fences/once';
import { finishWithRetries } from '../../../src/once/finish-retries.ts';
import { slowClock } from '../../once/slow-clock.ts';
import { bunSql } from '../clients/bun.ts';
import { pgPool, postgresJs } from '../clients/drivers.ts';

/** Checks that `once` makes a second attempt after the server at `url` has turned a driver away. Bun runs this file as a program. */
export async function expectRetry(driver: string, url: string): Promise<void> {
  const { db, close } = await { pgPool, postgresJs, bunSql }[driver]({
    url,
    driver: { max: 1, connect_timeout: 2 },
  });
  const attempts = [postgresOnceStore(db).finish, () => 'retried'];
  const store = { finish: (...args) => attempts.shift()(...args) };
  assert.equal(
    await finishWithRetries(slowClock, store, 'payment', '1', undefined).finally(close),
    'retried',
  );
}

if (import.meta.main) await expectRetry('bunSql', process.argv[2]);
