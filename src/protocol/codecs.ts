import { isObject } from '../core/record-shapes.ts';
import type { Owner } from '../core/records.ts';
import { InvalidArgumentError } from '../errors/index.ts';
import { UnknownOptionError } from '../errors/unknown-option.ts';
import { unknownOption } from '../objects/option-names.ts';
import { parseToken, type Token } from '../tokens/token.ts';
import { checkDuration, checkName, checkOwner, isWhole, MAX_MS } from './arguments.ts';

/** Describes one type of value in messages: how to read, check, write and document such a value. */
export interface Codec<T> {
  /**
   * Checks a parsed JSON value, and returns it in the form that the program uses.
   *
   * @throws InvalidArgumentError that names `field`.
   */
  read(value: unknown, field: string): T;
  write(value: T): string;
  /** The JSON schema of such values, for the OpenAPI document. */
  readonly schema: object;
  /**
   * Set if a field of this codec is optional. `is` is the default value. If a field has its default value, a message leaves the
   * field out.
   */
  readonly missing?: { readonly is: T };
  /** Set for objects: the codecs of their fields. */
  readonly fields?: Fields | undefined;
}

export type ValueOf<K> = K extends Codec<infer T> ? T : never;
export type Fields = Readonly<Record<string, Codec<unknown>>>;
/** The type of an object with these fields. */
export type Values<F> = {
  readonly [N in keyof F as undefined extends ValueOf<F[N]> ? never : N]: ValueOf<F[N]>;
} & { readonly [N in keyof F as undefined extends ValueOf<F[N]> ? N : never]?: ValueOf<F[N]> };
type Variants<Tag extends string, V> = {
  [N in keyof V]: { readonly [T in Tag]: N } & Values<V[N]>;
}[keyof V];

/** Matches strings that need no escaping in JSON. */
const PLAIN = /^[\w .:/-]*$/;

function writeText(value: string): string {
  return PLAIN.test(value) ? `"${value}"` : JSON.stringify(value);
}

/**
 * A codec for values that are the same in JSON and in the program, such as strings.
 *
 * @param expected describes the accepted values, for error messages.
 */
function plain<T>(
  schema: object,
  expected: string,
  isValid: (value: unknown) => boolean,
  write: (value: T) => string = JSON.stringify,
): Codec<T> {
  const read = (value: unknown, field: string) => {
    if (isValid(value)) return value as T;
    throw new InvalidArgumentError(field, expected, value);
  };
  return { read, write, schema };
}

export const text = plain<string>(
  { type: 'string' },
  'a string',
  (value) => typeof value === 'string',
  writeText,
);
export const flag = plain<boolean>(
  { type: 'boolean' },
  'true or false',
  (value) => typeof value === 'boolean',
  String,
);
export const number = plain<number>(
  { type: 'integer' },
  'a number',
  (value) => typeof value === 'number',
  String,
);
/** An object whose values should be strings. The values are not checked. */
export const labels = plain<Owner>(
  { type: 'object', additionalProperties: { type: 'string' } },
  'an object',
  isObject,
);
export const session = plain<string>(
  { type: 'string', pattern: '^[A-Za-z0-9_-]{1,64}$' },
  'the id of a session',
  (value) => typeof value === 'string' && /^[\w-]{1,64}$/.test(value),
  (value) => `"${value}"`,
);
/** The response of a call that returns nothing. */
export const nothing: Codec<null> = { read: () => null, write: () => 'null', schema: { type: 'null' } };

/** The name of a lock, or another text with the same limits. */
export const name: Codec<string> = {
  read: (value, field) => {
    checkName(value, field);
    return value;
  },
  write: writeText,
  schema: { type: 'string', description: 'Text of 1 to 512 bytes in UTF-8.' },
};

/** The last owner that was written, and its JSON. A client sends the same owner each time, so this saves work. */
let lastOwner: { readonly owner: Owner; readonly written: string } | undefined;

export const owner: Codec<Owner> = {
  read: (value) => checkOwner(value),
  write: (value) => {
    if (lastOwner?.owner !== value) lastOwner = { owner: value, written: JSON.stringify(value) };
    return lastOwner.written;
  },
  schema: { ...labels.schema, description: 'Labels that other clients can see, up to 1024 bytes as JSON.' },
};

/** The named schemas of the OpenAPI document, by name. */
export const schemas: Record<string, object> = {};

/** Gives a codec a name in the OpenAPI document. */
export function named<T>(title: string, codec: Codec<T>): Codec<T> {
  if (Object.hasOwn(schemas, title)) throw new Error(`Two schemas have the name ${title}.`);
  schemas[title] = codec.schema;
  return { ...codec, schema: { $ref: `#/components/schemas/${title}` } };
}

export const token: Codec<Token> = named('Token', {
  read: (value, field) => {
    const read = parseToken(value);
    if (read !== undefined) return read;
    throw new InvalidArgumentError(field, 'a token: a decimal number in a string', value);
  },
  write: (value) => `"${value}"`,
  schema: {
    type: 'string',
    pattern: '^[1-9][0-9]{0,18}$',
    description: "A fencing token below 2^63. It is a string because JSON numbers aren't precise enough.",
  },
});

export function integer(min: number, max = Number.MAX_SAFE_INTEGER): Codec<number> {
  const isValid = (value: unknown) => isWhole(value, min, max);
  const schema = {
    type: 'integer',
    minimum: min,
    ...(max < Number.MAX_SAFE_INTEGER ? { maximum: max } : {}),
  };
  return plain(schema, `a whole number from ${min} to ${max}`, isValid, String);
}

export function duration(minMs = 0, maxMs = MAX_MS): Codec<number> {
  const read = (value: unknown, field: string) => {
    checkDuration(field, value, minMs, maxMs);
    return value;
  };
  return { read, write: String, schema: { type: 'integer', minimum: minMs, maximum: maxMs } };
}

export function oneOf<const T extends string | boolean>(...values: readonly T[]): Codec<T> {
  const written = values.map((value) => JSON.stringify(value));
  const write = (value: T) => written[values.indexOf(value)] ?? 'null';
  return plain({ enum: values }, written.join(' or '), (value) => values.includes(value as T), write);
}

export function list<T>(item: Codec<T>, min = 0, max = Number.POSITIVE_INFINITY): Codec<readonly T[]> {
  return {
    read: (value, field) => {
      if (Array.isArray(value) && value.length >= min && value.length <= max)
        return value.map((each) => item.read(each, field));
      throw new InvalidArgumentError(field, max < Infinity ? `a list of ${min} to ${max}` : 'a list', value);
    },
    write: (values) => {
      let written = '[';
      for (let i = 0; i < values.length; i += 1) written += (i > 0 ? ',' : '') + item.write(values[i] as T);
      return `${written}]`;
    },
    schema: { type: 'array', items: item.schema },
  };
}

export function nullable<T>({ read, write, schema }: Codec<T>): Codec<T | null> {
  return {
    read: (value, field) => (value === null ? null : read(value, field)),
    write: (value) => (value === null ? 'null' : write(value)),
    schema: { anyOf: [schema, { type: 'null' }] },
  };
}

/** Makes a field optional. If a message does not have the field, its value is `otherwise`. */
export function optional<T>(codec: Codec<T>): Codec<T | undefined>;
export function optional<T>(codec: Codec<T>, otherwise: T): Codec<T>;
export function optional<T>(codec: Codec<T>, otherwise?: T): Codec<T | undefined> {
  const schema = otherwise === undefined ? codec.schema : { ...codec.schema, default: otherwise };
  return { ...codec, schema, missing: { is: otherwise } } as Codec<T | undefined>;
}

/**
 * Adds a check to a codec.
 *
 * @param expected describes the accepted values, for error messages.
 * @param isValid returns whether a value is accepted.
 */
export function checked<T>(codec: Codec<T>, expected: string, isValid: (value: T) => boolean): Codec<T> {
  const read = (raw: unknown, field: string) => {
    const value = codec.read(raw, field);
    if (isValid(value)) return value;
    throw new InvalidArgumentError(field, expected, raw);
  };
  return { ...codec, read };
}

export function described<T>(description: string, codec: Codec<T>): Codec<T> {
  return { ...codec, schema: { ...codec.schema, description } };
}

/**
 * A codec for objects with these fields. Reading ignores other fields. The program reads and writes every message with the result
 * of this function. So as much work as possible is done here, only once.
 */
export function object<const F extends Fields>(fields: F): Codec<Values<F>> {
  const names = Object.keys(fields);
  const codecs = Object.values(fields);
  const count = names.length;
  const isOptional = codecs.map(({ missing }) => missing !== undefined);
  const otherwise = codecs.map(({ missing }) => missing?.is);
  const first = names.map((field) => `{"${field}":`);
  const next = names.map((field) => `,"${field}":`);
  const readers = codecs.map(({ read }) => read);
  const writers = codecs.map(({ write }) => write);
  const read = (value: unknown, within: string) => {
    if (!isObject(value)) throw new InvalidArgumentError(within, 'an object', value);
    const found: Record<string, unknown> = {};
    for (let i = 0; i < count; i += 1) {
      const field = names[i] as string;
      const raw = value[field];
      const part = raw === undefined && isOptional[i] ? otherwise[i] : readers[i]?.(raw, field);
      if (part !== undefined) found[field] = part;
    }
    return found as Values<F>;
  };
  const write = (value: Values<F>) => {
    let written = '';
    for (let i = 0; i < count; i += 1) {
      const part = (value as Readonly<Record<string, unknown>>)[names[i] as string];
      if (part === undefined || part === otherwise[i]) continue;
      written += (written === '' ? first : next)[i] + (writers[i]?.(part) ?? 'null');
    }
    return written === '' ? '{}' : `${written}}`;
  };
  const properties = Object.fromEntries(names.map((field, i) => [field, codecs[i]?.schema]));
  return {
    read,
    write,
    fields,
    schema: { type: 'object', required: names.filter((_, i) => !isOptional[i]), properties },
  };
}

/**
 * Rejects fields that the object doesn't have, at any depth. Ignoring one would silently drop an option of the call.
 *
 * @param prefix the prefix for field names in errors
 * @throws UnknownOptionError
 */
export function rejectUnknownFields(value: unknown, fields: Fields | undefined, prefix = ''): void {
  if (fields === undefined || !isObject(value)) return;
  const unknown = unknownOption(value, fields);
  if (unknown !== undefined) {
    const within = prefix === '' ? '' : `In ${prefix.slice(0, -1)}: `;
    throw new UnknownOptionError(prefix + unknown.name, within + unknown.advice);
  }
  for (const field in value) {
    const inner = fields[field]?.fields;
    if (inner !== undefined) rejectUnknownFields(value[field], inner, `${prefix}${field}.`);
  }
}

/** A codec for objects that can have different fields. The field whose name is `tag` says which fields the object has. */
export function variants<const Tag extends string, const V extends Readonly<Record<string, Fields>>>(
  tag: Tag,
  fieldsByTag: V,
): Codec<Variants<Tag, V>> {
  const codecs = new Map<unknown, Codec<unknown>>();
  for (const [value, fields] of Object.entries(fieldsByTag))
    codecs.set(value, object({ [tag]: oneOf(value), ...fields }));
  const codecOf = (value: unknown) => (isObject(value) ? codecs.get(value[tag]) : undefined);
  const read = (value: unknown, field: string) => {
    const codec = codecOf(value);
    if (codec !== undefined) return codec.read(value, field) as Variants<Tag, V>;
    throw new InvalidArgumentError(
      field,
      `an object whose ${tag} is one of ${[...codecs.keys()].join(', ')}`,
      value,
    );
  };
  const write = (value: Variants<Tag, V>) => codecOf(value)?.write(value) ?? 'null';
  return { read, write, schema: { oneOf: [...codecs.values()].map(({ schema }) => schema) } };
}
