import { expect, it } from 'vitest';
import { connect } from '../../src/index.ts';
import { Bench } from '../cli/cli.ts';
import { quote, succeeds } from './database-setup.ts';

const bench = new Bench();

it("the command that restarts a shard reaches the application's store (docs/reference/locks.md)", async () => {
  const store = bench.path('application.db'); // Not the one that commands use by default.
  await using pawl = await connect(store);
  const leases = [];
  void pawl.spread('accounts', { shards: () => ['ada'] }, async (lease) => {
    leases.push(lease);
    await new Promise((resolve) => {
      for (const signal of [lease.finishRequested, lease.signal]) signal.addEventListener('abort', resolve);
    });
  });
  await expect.poll(() => leases).toHaveLength(1);
  const command = quote('reference/locks', /`pawl (request-finish .+?)`/).split(' ');
  await succeeds(bench, ...command.map((word) => (word === 'URL' ? store : word)));
  await expect.poll(() => leases[0].finishRequested.aborted).toBe(true);
});
