const LAZY_ITERATORS = new Set<unknown>(['Generator', 'AsyncGenerator', 'Iterator Helper']);
/**
 * An Observable with one of these runs without a subscriber: the result of Nest's `emit`, an RxJS `Subject`, an XState actor or a
 * Redux store. Its work is done or under way, so an error would only make a retry repeat it.
 */
const HOT_METHODS = ['connect', 'next', 'getSnapshot', 'getState'];

/** Describes a value and its remedy, if it stands for work that only starts when someone iterates over it or subscribes to it. */
export function unfinishedWork(value: unknown): string | undefined {
  if (typeof value !== 'object' || value === null) return undefined;
  if (LAZY_ITERATORS.has(Reflect.get(value, Symbol.toStringTag)))
    return 'a generator or a lazy iterator, which has not run yet. Loop over it before you return';
  // RxJS uses the symbol if a polyfill has defined it before RxJS was loaded.
  const { observable = '@@observable' } = Symbol as { observable?: symbol };
  return ('@@observable' in value || observable in value) && !HOT_METHODS.some((name) => name in value)
    ? 'an Observable, which may not have run yet. Wait for it with lastValueFrom'
    : undefined;
}
