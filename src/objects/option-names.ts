import { shortened } from '../runtime/printable.ts';

/** Hints for names that come from another library or belong to another call. Each applies where the option `besides` exists. */
const HINTS = [
  {
    pattern: /^(waitUntil|extendHold|transaction)$/,
    besides: 'maxHoldMs',
    hint: 'That is a method of the lease, so call it inside your callback.',
  },
  {
    pattern: /^(ttl|wait|maxHold|owner)/i,
    besides: 'defaults',
    hint: 'Pass ttlMs, waitMs, maxHoldMs and owner to each call, or set them for the whole client, as in { defaults: { ttlMs: 30_000 } }.',
  },
  {
    pattern: /^maxWaiters$/,
    besides: 'defaults',
    hint: 'With a lock server, pass maxWaiters to each call, or set limits.waitersPerLock on the server.',
  },
  {
    pattern: /^sign$/,
    besides: 'defaults',
    hint: 'A lock server signs the tokens itself, if you start it with --sequencer-key.',
  },
  {
    pattern: /^(token|tls|ssl|user|password|host|port|url)/i,
    besides: 'sign',
    hint: "A database's host, credentials and TLS settings go into its connection string.",
  },
  {
    pattern: /timeout|retr[yi]|attempts/i,
    besides: 'maxHoldMs',
    hint: 'waitMs limits how long Pawl keeps trying to get the lock, and maxHoldMs how long you may hold it.',
  },
  {
    pattern: /expir|duration|renew|extend|extension/i,
    besides: 'maxHoldMs',
    hint: 'Pawl renews a lock automatically. ttlMs is how long it lasts after a crash, and maxHoldMs how long you may hold it.',
  },
  {
    pattern: /^(permits|concurrency|limit)$/i,
    besides: 'requestId',
    hint: 'To allow several holders, use pawl.semaphore(name, permits).',
  },
  ...['takeOver', 'everyMs'].map((besides) => ({
    pattern: /^(time_?zone|tz|utcOffset)$/i,
    besides,
    hint: "Pawl doesn't schedule the job, so pass the time zone to your scheduler.",
  })),
];

/** Copies `validNames`, so that {@link unknownOption} lets the `hidden` names pass but never suggests them. */
export function withoutSuggesting<T extends object>(validNames: T, hidden: readonly (keyof T)[]): T {
  const names = { ...validNames };
  for (const name of hidden) Object.defineProperty(names, name, { enumerable: false });
  return names;
}

/**
 * Finds a name in `options` that is not valid. In TypeScript the compiler finds such mistakes, but JavaScript and JSON have no
 * compiler.
 *
 * @param validNames an object whose keys are the valid names.
 * @returns the wrong name and advice on what to write instead; `undefined` if all names are valid.
 */
export function unknownOption(
  options: object,
  validNames: object,
): { readonly name: string; readonly advice: string } | undefined {
  for (const name of Object.keys(options)) {
    if (Object.hasOwn(validNames, name)) continue;
    const names = Object.keys(validNames);
    // In other libraries, maxWait is a duration, so suggesting maxWaiters would mislead.
    const meant = name === 'maxWait' && names.includes('waitMs') ? 'waitMs' : name;
    const [wrong, ...all] = [meant, ...names].map((each) => each.toLowerCase());
    const similar = names[all.findIndex((each) => each.startsWith(wrong ?? '') || wrong?.startsWith(each))];
    const advice =
      similar === undefined ? `use one of these: ${names.join(', ')}` : `did you mean ${similar}?`;
    const match = HINTS.find(({ pattern, besides }) => names.includes(besides) && pattern.test(name));
    const hint = similar === undefined && match !== undefined ? `. ${match.hint}` : '';
    return { name: shortened(name), advice: `There is no option "${shortened(name)}"; ${advice}${hint}` };
  }
  return undefined;
}
