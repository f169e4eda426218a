import { describeArgument } from '../../errors/describe.ts';
import { invalidArgument } from '../../errors/invalid-argument.ts';
import * as k from '../../protocol/codecs.ts';
import { responseOf } from '../retries.ts';
import type { LockRequest } from './request.ts';

/** What the text of an exported lease contains. Nobody renews its `session`, so the lease ends after `ttlMs`. */
const handover = k.object({
  name: k.name,
  token: k.token,
  /** Missing in the first layout of an exported lease. */
  permit: k.optional(k.flag),
  session: k.session,
  request: k.name,
  ttlMs: k.duration(1),
  /** The time that was left of `maxHoldMs`, and the lock-delay that applies when it runs out. */
  maxHoldMs: k.optional(k.duration(1)),
  lockDelayMs: k.optional(k.duration()),
});
export type Handover = k.ValueOf<typeof handover>;

/** The prefix of an exported lease. Its number is the format version. */
const PREFIX = 'pawl1.';
/** Counts the additions that older code can ignore. */
const REVISION = 2;

/**
 * Exports a lease, so that another process can take it over. The lease moves to a new session that nobody renews.
 *
 * @returns the text that the other process passes to `resume`
 * @throws LeaseLostError, NotHeldError
 */
export async function handOver(lease: LockRequest): Promise<string> {
  lease.assertHeld();
  if (lease.grants.length > 1)
    throw invalidArgument(
      'the exported lease',
      `lease.export() can only export a lock that was acquired alone, but these were acquired together: ${lease.names.join(', ')}.`,
    );
  const { service, clock } = lease.context;
  const { ttlMs } = lease.session;
  const session = await responseOf(clock, () => service.ask({ method: 'openSession', ttlMs }));
  // Subscribing and immediately unsubscribing tells the server that this client doesn't use the new session.
  service.listen(session, () => {})();
  const { holdLeftMs, settings } = lease;
  const limit = Number.isFinite(holdLeftMs) && {
    maxHoldMs: Math.max(1, Math.ceil(holdLeftMs)),
    lockDelayMs: settings.lockDelayMs,
  };
  await lease.leave({ kind: 'export', toSession: session });
  const { name, token } = lease.successors[0] ?? lease.first;
  return writeHandover({
    name,
    token,
    permit: lease.isPermit,
    session,
    request: lease.id.request,
    ttlMs,
    ...limit,
  });
}

export function writeHandover(lease: Handover): string {
  const json = JSON.stringify({ revision: REVISION, ...lease, token: lease.token.toString() });
  return PREFIX + Buffer.from(json, 'utf8').toString('base64url');
}

/**
 * Reads the text of an exported lease.
 *
 * @throws InvalidArgumentError if `lease.export()` did not write `text`
 */
export function readHandover(text: unknown): Handover {
  try {
    const encoded = typeof text === 'string' && text.startsWith(PREFIX) ? text.slice(PREFIX.length) : '';
    return handover.read(JSON.parse(Buffer.from(encoded, 'base64url').toString('utf8')), 'exported');
  } catch {
    const isNewer = typeof text === 'string' && /^pawl(?!1\.)\d+\./.test(text);
    throw invalidArgument(
      'exported',
      isNewer
        ? 'This lease was exported by a newer release. To resume it, upgrade Pawl.'
        : `pawl.resume needs the string from await lease.export(), but got ${describeArgument(text)}.`,
    );
  }
}
