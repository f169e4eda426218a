import { describe, expect, it } from 'vitest';
import { Bench } from '../cli/cli.ts';
import { blocksOf } from '../guides/scene.ts';
import { CHECKOUT } from '../samples/assemble.ts';
import { havePostgres } from '../support/servers/postgres-server.ts';
import { databaseFor } from './guide-sample.ts';

const page = 'docs/tasks/migrations.md';
const [script] = blocksOf(page, 'bash');
const bench = new Bench();

/** Starts an instance, with `migration` in place of Prisma. Killing it kills `pawl run`. */
function startInstance(text: string, url: string, migration: string) {
  const filled = text.replace('pawl run', 'exec $PAWL run').replace('prisma migrate deploy', migration);
  return bench.shell(`DATABASE_URL=${url}\n${filled}`);
}

describe.skipIf(!havePostgres())('a migration at startup', { timeout: 180_000 }, () => {
  it('recovers from a crash on a platform that kills slow starts (docs/tasks/migrations.md)', async () => {
    const MINUTE_MS = 3000;
    const faster = script.replaceAll(/(\d+)m\b/g, (_, minutes) => `${minutes * MINUTE_MS}ms`);
    // Unless the page says otherwise, a reader keeps the platform's limit, such as systemd's 90 seconds.
    const limit = Number(/allow at least (\d+) minutes/.exec(CHECKOUT.read(page))?.[1] ?? 1.5);
    const { url } = await databaseFor(page);
    const crashed = startInstance(faster, url, `sh -c 'echo migrating; exec sleep 60'`);
    await crashed.prints('migrating');
    crashed.child.kill('SIGKILL');

    const starts = [];
    while (starts.length < 8 && !starts.includes(0)) {
      const { child, ended } = startInstance(faster, url, 'true');
      const timer = setTimeout(() => child.kill('SIGKILL'), limit * MINUTE_MS);
      starts.push((await ended).code ?? 'killed');
      clearTimeout(timer);
    }
    expect(starts).toContain(0);
    expect(starts).not.toContain('killed');
    expect(limit).toBeGreaterThan(Number(/--wait (\d+)m/.exec(script)[1]));
  });

  it('with --tick, runs again after a restore once its job is reset (docs/tasks/migrations.md)', async () => {
    const locks = await databaseFor(page);
    const { url, select } = await databaseFor(page, 'CREATE TABLE item AS SELECT 5 AS price');
    const succeeds = async ({ ended }) => expect(await ended).toMatchObject({ code: 0 });
    const priceAfterStart = async () => {
      const withTick = script.replace(' -- ', ' --tick 2025-03-01T12:00Z -- ');
      await succeeds(
        startInstance(withTick, locks.url, `psql ${url} -c 'UPDATE item SET price = price * 100'`),
      );
      return select('SELECT price FROM item');
    };

    await succeeds(bench.shell(`pg_dump -Fc -f ${bench.path('backup')} ${url}`));
    expect(await priceAfterStart()).toEqual([500]);
    await succeeds(bench.shell(`pg_restore --clean --if-exists -d ${url} ${bench.path('backup')}`));
    expect(await priceAfterStart()).toEqual([5]);

    const [, reset] = /`pawl (reset-job [^`]*)`/.exec(CHECKOUT.read(page));
    await succeeds(bench.shell(`$PAWL ${reset.replace('STORE', locks.url)}`));
    expect([await priceAfterStart(), await priceAfterStart()]).toEqual([[500], [500]]);
  });
});
