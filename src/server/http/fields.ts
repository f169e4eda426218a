import { isObject } from '../../core/record-shapes.ts';
import { InvalidArgumentError } from '../../errors/index.ts';
import { restate } from '../../errors/restate.ts';
import { type Fields, rejectUnknownFields, type Values } from '../../protocol/codecs.ts';
import { shortened } from '../../runtime/printable.ts';
import type { Exchange } from './exchange.ts';
import type { Route } from './route.ts';

/**
 * Reads a call's fields from its path, and from the body of a POST or the query of any other method. Unknown or misplaced
 * fields are rejected, because ignoring them wouldn't be what the client asked for.
 *
 * @throws InvalidArgumentError, UnknownOptionError, and the errors of {@link Exchange.body}.
 */
export async function fieldsOf(route: Route, exchange: Exchange, bodyBytes: number): Promise<Values<Fields>> {
  const query = exchange.query();
  const body = await exchange.body(bodyBytes);
  const [input, stray, expected, found] =
    route.method === 'POST'
      ? [body, query, 'JSON body', 'query']
      : [withTypes(query, route.fields), body, 'query', 'body'];
  for (const field of Object.keys(stray))
    throw new InvalidArgumentError(
      shortened(field),
      `in the ${expected} of a ${route.method}`,
      `in its ${found}`,
    );
  const path = exchange.path();
  for (const [i, part] of route.parts.entries()) {
    if (part[0] !== '{') continue;
    const field = part.slice(1, -1);
    if (input[field] !== undefined && input[field] !== path[i])
      throw new InvalidArgumentError(field, `the same in the ${expected} as in the path`, input[field]);
    input[field] = path[i];
  }
  rejectUnknownFields(input, route.fields);
  try {
    return readValues(input, route.fields);
  } catch (error) {
    if (
      error instanceof InvalidArgumentError &&
      error.parameter in route.fields &&
      !(error.parameter in input)
    )
      restate(error, explainMissing(route, error.parameter));
    throw error;
  }
}

function explainMissing({ method, path }: Route, field: string): string {
  const place = method === 'POST' ? 'JSON body' : `query string, as in ?${field}=…`;
  const advice = path.endsWith('/release') ? ' Send the whole response of the acquire as the body.' : '';
  return `${method} ${path} needs "${field}" in its ${place}.${advice}`;
}

/** @param prefix the prefix for field names in errors */
function readValues(input: Readonly<Record<string, unknown>>, fields: Fields, prefix = ''): Values<Fields> {
  const found: Record<string, unknown> = {};
  for (const [field, kind] of Object.entries(fields)) {
    const value = input[field];
    if (kind.fields !== undefined && isObject(value)) readValues(value, kind.fields, `${prefix}${field}.`);
    const read = value === undefined && kind.missing ? kind.missing.is : kind.read(value, prefix + field);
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
