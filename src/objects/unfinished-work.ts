import { tagOf } from './tag.ts';

const LAZY_ITERATORS = new Set(['Generator', 'AsyncGenerator', 'Iterator Helper']);
/**
 * An Observable with one of these runs without a subscriber: the result of Nest's `emit`, an RxJS `Subject`, an XState actor or a
 * Redux store. Its work is done or under way, so an error would only make a retry repeat it.
 */
const HOT_METHODS = ['connect', 'next', 'getSnapshot', 'getState'];

/** Whether the value is a promise, or a lazy query that runs when it is awaited. */
export function isThenable(value: unknown): boolean {
  return typeof (value as PromiseLike<unknown> | null | undefined)?.then === 'function';
}

/** Describes a callback's result and its remedy, if it stands for work that `await` doesn't wait for. */
export function unfinishedWork(value: unknown): string | undefined {
  if (typeof value !== 'object' || value === null) return undefined;
  if (Array.isArray(value))
    return value.some(isThenable)
      ? 'an array of promises, which may still be running. Wait for them with Promise.all'
      : undefined;
  if (LAZY_ITERATORS.has(tagOf(value)))
    return 'a generator or a lazy iterator, which has not run yet. Loop over it before you return';
  if (HOT_METHODS.some((name) => name in value)) return undefined;
  // RxJS uses the symbol if a polyfill has defined it before RxJS was loaded.
  const { observable = '@@observable' } = Symbol as { observable?: symbol };
  return '@@observable' in value || observable in value
    ? 'an Observable, which may not have run yet. Wait for it with lastValueFrom'
    : undefined;
}
