import { isObject } from '../../core/record-shapes.ts';
import { InvalidArgumentError } from '../../errors/index.ts';
import { UnknownOptionError } from '../../errors/unknown-option.ts';
import { unknownOption } from '../../objects/option-names.ts';
import type { Fields, Values } from '../../protocol/codecs.ts';
import type { Exchange } from './exchange.ts';
import type { Route } from './routes.ts';

/**
 * Reads the fields of a call: from its path, and from the body of a POST or the query of another method. Whatever else the call
 * has is refused, because the server would not do what the client asks for.
 *
 * @throws InvalidArgumentError, UnknownOptionError, and the errors of {@link Exchange.body}.
 */
export async function fieldsOf(route: Route, exchange: Exchange, bodyBytes: number): Promise<Values<Fields>> {
  const query = exchange.query();
  const body = await exchange.body(bodyBytes);
  const [given, stray, expected, found] =
    route.method === 'POST'
      ? [body, query, 'JSON body', 'query']
      : [withTypes(query, route.fields), body, 'query', 'body'];
  for (const field of Object.keys(stray))
    throw new InvalidArgumentError(field, `in the ${expected} of a ${route.method}`, `in its ${found}`);
  const path = exchange.path();
  for (const [i, part] of route.parts.entries()) {
    if (part[0] !== '{') continue;
    const field = part.slice(1, -1);
    if (given[field] !== undefined && given[field] !== path[i])
      throw new InvalidArgumentError(field, `the same in the ${expected} as in the path`, given[field]);
    given[field] = path[i];
  }
  return readExactly(given, route.fields, '');
}

/** Reads an object that may have no other fields, at any depth. @param place begins the name of each field in errors. */
function readExactly(
  given: Readonly<Record<string, unknown>>,
  fields: Fields,
  place: string,
): Values<Fields> {
  const unknown = unknownOption(given, fields);
  if (unknown !== undefined) {
    const within = place === '' ? '' : `In ${place.slice(0, -1)}: `;
    throw new UnknownOptionError(place + unknown.name, within + unknown.advice);
  }
  const found: Record<string, unknown> = {};
  for (const [field, kind] of Object.entries(fields)) {
    const value = given[field];
    if (kind.fields !== undefined && isObject(value)) readExactly(value, kind.fields, `${place}${field}.`);
    const read = value === undefined && kind.missing ? kind.missing.is : kind.read(value, place + field);
    if (read !== undefined) found[field] = read;
  }
  return found;
}

/** Converts the fields of a query from text to the numbers and flags that the route expects. */
function withTypes(query: Readonly<Record<string, string>>, fields: Fields): Record<string, unknown> {
  const converted = Object.entries(query).map(([field, text]) => {
    const schema: { type?: string } = fields[field]?.schema ?? {};
    if (schema.type === 'boolean' && (text === 'true' || text === 'false')) return [field, text === 'true'];
    return [field, schema.type === 'integer' && text.trim() !== '' && Number.isFinite(+text) ? +text : text];
  });
  return Object.fromEntries(converted);
}
