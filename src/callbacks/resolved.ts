/**
 * What a call returns for a callback that returns `T`. It is like `Awaited<T>`, except that the promises in an array
 * are replaced by their values too. Leave `Value` out.
 */
export type Resolved<T, Value = Awaited<T>> = Value extends unknown
  ? // This is a lookup rather than a condition, for the sake of wrappers such as `<T>(work: () => Promise<T>): Promise<T>`. While
    // `Value` is generic, TypeScript widens the key to `string` and so finds `Value`. A conditional type would not be assignable to it.
    ({ array: Values<Value> } & Record<string, Value>)[true extends HasThenable<Value> ? 'array' : string]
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
