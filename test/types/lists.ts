import type { Pawl, Token } from 'pawl';
import type { Pool } from 'pg';

/** Never runs. The compiler must infer these types, and refuse the marked lines. */
export async function calls(pawl: Pawl, pool: Pool, ids: string[]): Promise<unknown[]> {
  const token: Token = await pawl.withLock('a', { maxHoldMs: 1000 }, (lease) => lease.token);
  const names: readonly string[] = await pawl.withLock(ids, async (leases) => leases.names);
  const tried = await pawl.tryWithLock(['a', { name: 'b', mode: 'shared' }], {}, async () => 1);
  const value: number = tried.ran ? tried.value : 0;
  const count: number | null = await pawl.transaction(
    ids,
    pool,
    async (tx) => (await tx.query('')).rowCount,
    { schema: 'mine' },
  );
  return [
    [token, names, value, count],
    // @ts-expect-error
    tried.value,
    // @ts-expect-error
    pawl.withLock(ids, (leases) => leases.token),
    // @ts-expect-error
    pawl.elect('a', { preemptAfterMs: 0 }, () => {}),
  ];
}
