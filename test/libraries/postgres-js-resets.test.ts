import { expect, it } from 'vitest';
import { OpeningRelay } from '../support/opening-relay.ts';
import { postgresJs } from './clients/drivers.ts';
import { postgres } from './databases/postgres.ts';
import { setUp } from './set-up.ts';

it.skipIf(!postgres.have()).each(['postgres', 'postgres-oldest'])(
  'with %s, a transaction fails and frees its lock if the connection is reset during the check of its token',
  { timeout: 120_000 },
  async (from) => {
    using relay = new OpeningRelay('postgres');
    const { db, pawl } = await setUp(postgres, async ({ url }) =>
      postgresJs({ url: await relay.urlTo(url) }, from),
    );
    const transaction = () => pawl.transaction('invoice', db, () => {});
    await transaction();
    relay.failure = { step: 'CALL', fault: 'reset' };
    await relay.cut();
    while (relay.hits === 0) await expect(transaction()).rejects.toMatchObject({ retryable: true });
    expect((await pawl.inspect('invoice')).holders).toEqual([]);
  },
);
