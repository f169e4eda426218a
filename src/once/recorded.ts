/** What `once` returns for an operation that returns `T`: its JSON form, with `unknown` for each part that JSON loses. */
export type Recorded<T> = unknown extends T
  ? T
  : T extends string | number | boolean | null | undefined
    ? T
    : T extends { toJSON(): infer Json }
      ? Json
      : T extends Unrecordable
        ? unknown
        : T extends JsonValue
          ? T
          : { [Field in keyof T]: Recorded<T[Field]> };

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
