import type { GuardMode, GuardReport, UnfencedWrites } from '../../fences/guard.ts';
import { EXIT } from '../exit-codes.ts';
import type { Parsed } from '../options.ts';
import { print } from '../terminal.ts';
import { printable, toJson } from '../text.ts';
import { UsageError } from '../usage-error.ts';
import { clean } from './clean.ts';
import type { GuardedDatabase } from './guarded-database.ts';
import { withDatabase } from './with-database.ts';

type Options = Parsed<'fence'>['options'];

/**
 * The actions of `pawl fence`, such as `install`. An action first checks its options. Then it returns a function that works on
 * the database, and returns what to print.
 */
const ACTIONS: Readonly<Record<string, (options: Options) => Action>> = {
  install: (options) => {
    const [table, mode] = [tableOf('install', options), modeOf(options)];
    const { resource } = options;
    const guard = { table, mode, ...(resource === undefined ? {} : { resource }) };
    const data = { table, mode, resource: resource ?? null };
    return async (database) => {
      if (options.sql) {
        const statements = await database.statements(guard);
        return { data: { ...data, statements }, text: script(statements, database) };
      }
      await database.install(guard);
      return {
        data,
        text: `The guard on ${printable(table)} ${EFFECT[mode]}\n${database.caution === undefined ? '' : `${database.caution}\n`}`,
      };
    };
  },
  report: (options) => {
    only('report', options, []);
    return async (database) => {
      const report = await database.report();
      return { data: report, text: reportText(report) };
    };
  },
  remove: (options) => {
    only('remove', options, ['table']);
    const table = tableOf('remove', options);
    return async (database) => {
      await database.remove(table);
      return { data: { table, removed: true }, text: `${printable(table)} has no guard any more.\n` };
    };
  },
  clean: (options) => {
    only('clean', options, ['once-older-than']);
    if ((options.locks ?? options.server ?? options['once-older-than']) === undefined)
      throw new UsageError('--locks is missing. Write: pawl fence clean --db DATABASE --locks STORE');
    return (database) => clean(database, options);
  },
};

type Action = (database: GuardedDatabase) => Promise<{ data: unknown; text: string }>;

const EFFECT: Readonly<Record<GuardMode, string>> = {
  audit:
    'records writes without a current token, and lets them pass. Let your programs run for a while. Then call: pawl fence report',
  enforce: 'refuses writes without a current token.',
};

/**
 * Runs `pawl fence`: installs, lists or removes guards, or deletes old tokens. A guard is a database trigger that checks the
 * token of each write.
 *
 * @returns the exit code.
 */
export async function fence({ options, positionals }: Parsed<'fence'>): Promise<number> {
  const [name = ''] = positionals;
  const make = Object.hasOwn(ACTIONS, name) ? ACTIONS[name] : undefined;
  if (make === undefined) {
    throw new UsageError(
      `There is no action "${name}". The actions are: ${Object.keys(ACTIONS).join(', ')}.`,
    );
  }
  const action = make(options);
  const { data, text } = await withDatabase(options.db, options.fence, action);
  if (options.json) process.stdout.write(toJson(data));
  // `print` would break long lines, also inside of strings.
  else if (options.sql) process.stdout.write(text);
  else print(text);
  return EXIT.ok;
}

function script(statements: readonly string[], { caution, needsDelimiter }: GuardedDatabase): string {
  const delimited = (text: string) =>
    needsDelimiter && text.includes(';') ? `DELIMITER //\n${text}//\nDELIMITER ;` : `${text};`;
  const notes = needsDelimiter
    ? [caution, 'If your tool does not know DELIMITER, take the list of statements from --sql --json.']
    : ['Run these statements in one transaction.'];
  return `${[notes.map((note) => `-- ${note}`).join('\n'), ...statements.map(delimited)].join('\n\n')}\n`;
}

function tableOf(action: string, { table }: Options): string {
  if (table !== undefined) return table;
  throw new UsageError(`--table is missing. Write: pawl fence ${action} --table NAME --db DATABASE`);
}

function modeOf({ audit, enforce }: Options): GuardMode {
  if (audit !== enforce) return audit ? 'audit' : 'enforce';
  throw new UsageError(
    'Give either --audit, which records writes without a token, or --enforce, which refuses them. Begin with --audit.',
  );
}

/** Refuses options that the action does not use, since the user has probably made a mistake. @throws UsageError */
function only(action: string, options: Options, allowed: readonly string[]): void {
  const { table, resource, audit, enforce, sql } = options;
  for (const [name, value] of Object.entries({
    table,
    resource,
    audit,
    enforce,
    sql,
    'once-older-than': options['once-older-than'],
  })) {
    if (value === undefined || value === false || allowed.includes(name)) continue;
    throw new UsageError(`pawl fence ${action} does not use --${name}. Leave it out.`);
  }
}

/**
 * Describes the guards of a database and the writes that they recorded. A guard is a trigger that checks the token of each write.
 */
export function reportText({ guards, unfenced }: GuardReport): string {
  if (guards.length === 0 && unfenced.length === 0) return 'No table has a guard.\n';
  const state = guards.map(
    ({ table, mode, resource }) =>
      `${printable(table)}  ${mode}  needs the token of ${resource === undefined ? 'any resource' : printable(resource)}`,
  );
  const seen =
    unfenced.length === 0
      ? ['No write without a current token was recorded.']
      : ['Written without a current token:', ...unfenced.map(entry)];
  return `${[...state, '', ...seen].join('\n')}\n`;
}

function entry(each: UnfencedWrites): string {
  const { table, operation, reason, application, role, query, row, count, firstAt, lastAt } = each;
  const who = [
    ...(application === undefined ? [] : [`by ${application}`]),
    ...(role === undefined ? [] : [`as ${role}`]),
  ].join(' ');
  const lines = [
    `${table}  ${operation}  ${count} ${count === 1 ? 'time' : 'times'}  ${reason}`,
    `first ${firstAt.toISOString()}, last ${lastAt.toISOString()}${row === undefined ? '' : `, row ${row}`}`,
    ...(who === '' ? [] : [who]),
    ...(query === undefined ? [] : [query]),
  ];
  return lines.map((line, i) => `${i === 0 ? '  ' : '    '}${printable(line)}`).join('\n');
}
