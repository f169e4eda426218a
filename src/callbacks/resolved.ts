/**
 * What a call returns for a callback that returns `T`. It is like `Awaited<T>`, except that the promises and lazy queries in an
 * array are replaced by their values too.
 */
export type Resolved<T> = EachWithValues<Awaited<T>>;

// This is a lookup rather than a conditional type, for the sake of wrappers such as `<T>(work: () => Promise<T>): Promise<T>`. While
// `T` is generic, TypeScript widens the key to `string` and so finds `T`, whereas a conditional type would not be assignable to it.
type EachWithValues<T> = T extends unknown
  ? ({ array: Values<T> } & Record<string, T>)[true extends HasThenable<T> ? 'array' : string]
  : never;

type Values<T> = { -readonly [Index in keyof T]: Resolved<T[Index]> };

/** Stops at the same depth as `resultOf`, which also ends the search in a recursive type. `0 extends 1 & Item` finds `any`. */
type HasThenable<T, Depth extends unknown[] = []> = Depth['length'] extends 4
  ? false
  : T extends readonly (infer Item)[]
    ? 0 extends 1 & Item
      ? false
      : Item extends PromiseLike<unknown>
        ? true
        : HasThenable<Item, [...Depth, 0]>
    : false;
