import type { LockState } from '../../protocol/service.ts';
import { unescaped } from '../output/escapes.ts';

/**
 * The lock that an operator means. `pawl ls` prints a line break in a name as `\u{a}`, so a copied name may be escaped. If the
 * store also knows a lock with exactly the typed name, that one wins.
 */
export async function lockNamed(
  typed: string,
  inspect: (name: string) => Promise<LockState>,
): Promise<string> {
  const original = unescaped(typed);
  if (original === typed) return typed;
  // The command itself reports a store that is down, and may not need the permission to read.
  const state = await inspect(typed).catch(() => undefined);
  const exists =
    state !== undefined && (state.holders.length + state.waiting > 0 || state.doneTickMs !== undefined);
  return exists ? typed : original;
}
