/**
 * What `once` returns for an operation that returns `T`: its JSON form, with `unknown` for each part that JSON loses. The promises
 * in an array are awaited first, unless that array is inside an object, which is what `IsInObject` tracks.
 */
export type Recorded<T, IsInObject = false> = unknown extends T
  ? T
  : T extends string | number | boolean | null | undefined
    ? T
    : T extends { toJSON(): infer Json }
      ? Json
      : T extends Unrecordable
        ? unknown
        : T extends JsonValue
          ? T
          : [T, IsInObject] extends [readonly unknown[], false]
            ? { [Index in keyof T]: Recorded<Awaited<T[Index]>> }
            : { [Field in keyof T]: Recorded<T[Field], true> };

type JsonValue =
  | string
  | number
  | boolean
  | null
  | undefined
  | readonly JsonValue[]
  | { readonly [field: string]: JsonValue };
type Unrecordable =
  | bigint
  | symbol
  | ((...args: never[]) => unknown)
  | ReadonlyMap<unknown, unknown>
  | ReadonlySet<unknown>
  | ArrayBufferLike
  | ArrayBufferView
  | PromiseLike<unknown>
  | RegExp
  | { readonly bodyUsed: boolean };
