/**
 * An Observable with one of these runs without a subscriber: the result of Nest's `emit`, an RxJS `Subject`, an XState actor or a
 * Redux store. Its work is done or under way, so an error would only make a retry repeat it.
 */
const HOT_METHODS = ['connect', 'next', 'getSnapshot', 'getState'];

/**
 * Whether the value is a generator, an iterator helper, or the iterator of an SQLite statement. Those run code for each item, and so
 * have a `return` method with which to stop. The iterator of an array or a map has none.
 */
export function isLazyIterator(value: unknown): value is Iterator<unknown> {
  return (
    typeof value === 'object' &&
    value !== null &&
    'return' in value &&
    'next' in value &&
    Symbol.iterator in value
  );
}

/** Describes a value and its remedy, if it stands for work that only starts when someone iterates over it or subscribes to it. */
export function unfinishedWork(value: unknown): string | undefined {
  if (typeof value !== 'object' || value === null) return undefined;
  if (isLazyIterator(value) || Reflect.get(value, Symbol.toStringTag) === 'AsyncGenerator')
    return 'a generator or a lazy iterator, which has not run yet. Loop over it before you return';
  // RxJS uses the symbol if a polyfill has defined it before RxJS was loaded.
  const { observable = '@@observable' } = Symbol as { observable?: symbol };
  return ('@@observable' in value || observable in value) && !HOT_METHODS.some((name) => name in value)
    ? 'an Observable, which may not have run yet. Wait for it with lastValueFrom'
    : undefined;
}
