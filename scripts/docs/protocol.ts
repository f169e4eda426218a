/** The tables of the WebSocket protocol, from the schemas of the codecs that read and write its messages. */

import { CALLS } from '../../src/protocol/calls.ts';
import { hello, sessionEvent } from '../../src/protocol/messages.ts';
import { CLOSE_CODES } from '../../src/protocol/transport.ts';
import { code, paragraphs, table } from './markdown.ts';
import { fieldsOf } from './sources.ts';

interface Schema {
  readonly $ref?: string;
  readonly type?: string;
  readonly enum?: readonly unknown[];
  readonly anyOf?: readonly Schema[];
  readonly oneOf?: readonly Schema[];
  readonly items?: Schema;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly required?: readonly string[];
  readonly default?: unknown;
}

/** A schema in the notation of TypeScript. */
function typeOf(schema: Schema): string {
  const { $ref, items, properties, required, type = '' } = schema;
  if ($ref !== undefined) return $ref.replace(/.*\//, '');
  if (items !== undefined) return `${typeOf(items)}[]`;
  const choices =
    schema.enum?.map((value) => JSON.stringify(value)) ?? (schema.anyOf ?? schema.oneOf)?.map(typeOf);
  if (choices !== undefined) return choices.join(' | ');
  if (properties === undefined) return type;
  const fields = Object.entries(properties).map(([name, field]) => {
    const defaultText = field.default === undefined ? '' : ` = ${JSON.stringify(field.default)}`;
    return `${name}${required?.includes(name) ? '' : '?'}: ${typeOf(field)}${defaultText}`;
  });
  return fields.length === 0 ? '{}' : `{ ${fields.join(', ')} }`;
}

function listed(label: string, schema: Schema): string {
  if (schema.oneOf === undefined) return `- ${label}: ${code(typeOf(schema))}`;
  return [`- ${label}, one of:`, ...schema.oneOf.map((each) => `  - ${code(typeOf(each))}`)].join('\n');
}

function descriptionsOf(path: string, constant: string): Map<string, string> {
  return new Map(fieldsOf(path, constant).map(({ name, description }) => [name, description]));
}

export function methods(): string {
  const descriptions = descriptionsOf('protocol/calls.ts', 'CALLS');
  return paragraphs(
    Object.entries(CALLS).flatMap(([method, { params, answer }]) => [
      `### ${method}`,
      descriptions.get(method) ?? '',
      `${listed('`params`', params.schema)}\n${listed('`result`', answer.schema)}`,
    ]),
  );
}

export function eventShapes(): string {
  return `${listed('`hello`', hello.schema)}\n${listed('`change` of `session` or `notice`', sessionEvent.schema)}`;
}

export function closeCodes(): string {
  const descriptions = descriptionsOf('protocol/transport.ts', 'CLOSE_CODES');
  const rows = Object.entries(CLOSE_CODES).map(([name, value]) => [`${value}`, descriptions.get(name) ?? '']);
  return table(['Code', 'Meaning'], rows);
}
