import type { CommitResult, ConditionalWrite } from '../engine.ts';

/** Converts a batch to the JSON that the script `COMMIT` reads. */
export function encodeBatch(batch: readonly ConditionalWrite[]): string {
  const writes = batch.map(({ conditions, alive, puts, deletes, messages }) => ({
    g: conditions.map(({ key, version }) => [key, version?.toString() ?? '']),
    a: alive,
    p: puts.map(({ key, value }) => [key, value]),
    d: deletes,
    m: messages.map(({ inbox, text }) => [inbox, text]),
  }));
  return JSON.stringify(writes);
}

/** Reads the answer of the script `COMMIT` to one write. */
export function resultOf([kind, ...rest]: readonly string[]): CommitResult {
  if (kind === 'committed') return { kind, version: BigInt(rest[0] ?? 0) };
  return kind === 'ended' ? { kind: 'sessionsEnded', sessions: rest } : { kind: 'conflict', keys: rest };
}
