import { checkOptionsArgument } from '../../errors/call-arguments.ts';
import { InvalidArgumentError, NotHeldError } from '../../errors/index.ts';
import { checkOptions } from '../../errors/unknown-option.ts';
import { checkName } from '../../protocol/arguments.ts';
import { isAuthor } from '../../protocol/recorded-author.ts';
import { isToken } from '../../tokens/token.ts';
import type { ClientContext } from '../context.ts';
import { responseOf, responseOfWrite } from '../retries.ts';

/** Options for `breakLock`, which force-releases a lock. */
export interface BreakSettings {
  /**
   * The token of the holder that should lose the lock. If someone else has acquired the lock in the meantime, they keep
   * it.
   */
  readonly token: bigint;
  /**
   * The holder's slot number, as shown by `inspect`. It's required if several holders have the same token, as they do
   * in a shared lock.
   */
  readonly slot?: number;
  /** Why you're force-releasing the lock, in 1 to 512 bytes. `inspect` shows this text. */
  readonly reason: string;
  /**
   * Who is force-releasing the lock, in 1 to 512 bytes. `inspect` shows this text, and a lock server adds your client's
   * name to it.
   */
  readonly by?: string;
}

/**
 * Force-releases a lock.
 *
 * @throws NotHeldError if nobody holds the lock with that token; InvalidArgumentError
 */
export async function breakLock(
  { service, clock }: Pick<ClientContext, 'service' | 'clock'>,
  name: string,
  settings: BreakSettings,
): Promise<void> {
  checkName(name);
  checkOptionsArgument('breakLock', settings);
  checkOptions(settings, { token: 1, slot: 1, reason: 1, by: 1 });
  const { token, slot, reason, by = `process ${process.pid}` } = settings;
  if (!isToken(token))
    throw new InvalidArgumentError(
      'token',
      "the holder's token as a bigint, which pawl.inspect(name) returns",
      token,
    );
  if (slot !== undefined && !Number.isSafeInteger(slot))
    throw new InvalidArgumentError('slot', 'a whole number', slot);
  checkName(reason, 'reason');
  checkName(by, 'by');
  let attempts = 0;
  const outcome = await responseOfWrite(clock, () => {
    attempts += 1;
    return service.ask({ method: 'breakHold', name, token, slot, reason, by });
  });
  if (outcome.kind === 'broken') return;
  // If the first attempt got no response, it may have succeeded. The record of the last forced release shows whether it did.
  const { lastBreak } =
    attempts > 1
      ? await responseOf(clock, () => service.ask({ method: 'inspect', name }))
      : { lastBreak: null };
  if (lastBreak?.token !== token || lastBreak.reason !== reason || !isAuthor(lastBreak.by, by))
    throw new NotHeldError(name, `no holder has token ${token}. Inspect the lock to see who holds it now`);
}
