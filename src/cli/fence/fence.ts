import type { GuardMode, GuardOptions, GuardReport, GuardState, UnfencedWrites } from '../../fences/guard.ts';
import { UsageError } from '../arguments/usage-error.ts';
import type { Parsed } from '../options.ts';
import { EXIT } from '../output/exit-codes.ts';
import { print } from '../output/terminal.ts';
import { printable, toJson } from '../output/text.ts';
import { clean } from './clean.ts';
import type { GuardedDatabase } from './guarded-database.ts';
import { withDatabase } from './with-database.ts';

type Options = Parsed<'fence'>['options'];

/**
 * The actions of `pawl fence`, such as `install`. An action first checks its options. Then it opens the database, and returns what to
 * print.
 */
const ACTIONS: Readonly<Record<string, (options: Options) => Promise<Output>>> = {
  install: (options) => {
    const [table, mode] = [tableOf('install', options), modeOf(options)];
    const resources = [...new Set(options.resource)];
    const resource = resources.length > 1 ? resources : resources[0];
    const inserts = options['allow-insert'] && { allowInsert: true };
    const guard = { table, mode, ...(resource !== undefined && { resource }), ...inserts };
    const data = { table, mode, resource: resource ?? null, ...inserts };
    return onDatabase(options, options.sql, async (database) => {
      const former = await database.guardOf(table);
      const notes =
        former === undefined
          ? []
          : [`It replaces the guard: ${guardLine(former)}`, ...droppedOptionNotes(former, guard)];
      if (options.sql) {
        const statements = await database.statements(guard);
        return { data: { ...data, statements }, text: script(statements, notes, database), notes };
      }
      await database.install(guard);
      const lines = [
        `The guard on ${printable(table)} ${EFFECT[mode]}`,
        ...notes,
        patternNotes(resources),
        database.caution ?? [],
      ];
      return { data, text: `${lines.flat().join('\n')}\n`, notes };
    });
  },
  report: (options) => {
    rejectUnusedOptions('report', options, []);
    return onDatabase(options, true, async (database) => {
      const { report, problems } = await database.report();
      const notes = problems.map(printable);
      return {
        data: report,
        text: [reportText(report), ...notes.map((note) => `${note}\n`)].join('\n'),
        notes,
      };
    });
  },
  remove: (options) => {
    rejectUnusedOptions('remove', options, ['table']);
    const table = tableOf('remove', options);
    return onDatabase(options, false, async (database) => {
      await database.remove(table);
      return { data: { table, removed: true }, text: `${printable(table)} has no guard any more.\n` };
    });
  },
  clean: (options) => {
    rejectUnusedOptions('clean', options, ['once-older-than', 'table']);
    if (options.table !== undefined && options['once-older-than'] === undefined)
      throw new UsageError(
        'pawl fence clean does not use --table, except for the table of once with --once-older-than. Leave it out.',
      );
    if ((options.locks ?? options.server ?? options['once-older-than']) === undefined)
      throw new UsageError('--locks is missing. Write: pawl fence clean --db DATABASE --locks STORE');
    return clean(options);
  },
};

/** `notes` are the lines of `text` that have no equivalent in `data`. With `--json`, they go to standard error. */
interface Output {
  readonly data: unknown;
  readonly text: string;
  readonly notes?: readonly string[];
}

function onDatabase(
  { db, fence }: Options,
  onlyReads: boolean,
  action: (database: GuardedDatabase) => Promise<Output>,
): Promise<Output> {
  return withDatabase(db, fence, action, { onlyReads });
}

const EFFECT: Readonly<Record<GuardMode, string>> = {
  audit:
    'records writes without a current token, and lets them pass. Let your application run for a while, and then run: pawl fence report',
  enforce: 'rejects writes without a current token.',
};

/**
 * Runs `pawl fence`: installs, lists or removes guards, or deletes old tokens. A guard is a database trigger that checks the
 * token of each write.
 *
 * @returns the exit code.
 */
export async function fence({ options, positionals }: Parsed<'fence'>): Promise<number> {
  const [name = ''] = positionals;
  const action = Object.hasOwn(ACTIONS, name) ? ACTIONS[name] : undefined;
  if (action === undefined) {
    throw new UsageError(
      `There is no action "${name}". The actions are: ${Object.keys(ACTIONS).join(', ')}.`,
    );
  }
  const { data, text, notes = [] } = await action(options);
  if (options.json) for (const note of notes) print(`${note}\n`, process.stderr);
  if (options.json) process.stdout.write(toJson(data));
  // `print` would wrap long lines, even inside SQL string literals.
  else if (options.sql) process.stdout.write(text);
  else print(text);
  return EXIT.ok;
}

/** These spellings are valid lock names, so they can't be rejected, but they were probably meant as placeholders. */
function patternNotes(resources: readonly string[]): string[] {
  return resources
    .filter((resource) => /\$|\*|:$/.test(resource))
    .map(
      (resource) =>
        `Check --resource '${printable(resource)}': everything outside braces must be in the lock's name literally. ` +
        "To use a column's value, install the guard again with a pattern such as 'invoice:{id}', without $ or *.",
    );
}

/** An installation keeps none of the former guard's options, which is easy to miss when you only want to change the mode. */
function droppedOptionNotes(former: GuardState, next: GuardOptions): string[] {
  const kept = [next.resource ?? []].flat();
  const dropped = [former.resource ?? []].flat().filter((resource) => !kept.includes(resource));
  const flags = dropped.map((resource) => `--resource '${resource.replaceAll("'", "'\\''")}'`);
  if (former.allowInsert && !next.allowInsert) flags.push('--allow-insert');
  if (flags.length === 0) return [];
  return [
    'The new guard drops some options of the old one. To keep them, run the command again and add:',
    `  ${printable(flags.join(' '))}`,
  ];
}

/** Drizzle's migrator splits a file at this line. To Postgres and SQLite, it is a comment. */
const BREAKPOINT = '\n--> statement-breakpoint\n';

function script(
  statements: readonly string[],
  notes: readonly string[],
  { caution, needsDelimiter }: GuardedDatabase,
): string {
  const delimited = (text: string) =>
    needsDelimiter && text.includes(';') ? `DELIMITER //\n${text}//\nDELIMITER ;` : `${text};`;
  const advice = needsDelimiter
    ? [caution, 'If your tool does not know DELIMITER, take the list of statements from --sql --json.']
    : ['A guard of Pawl. Run this in one transaction.'];
  // Knex treats a question mark as a placeholder, even in a comment.
  const head = [...advice, ...notes].map((note) => `-- ${note?.replaceAll('?', '_')}\n`).join('');
  return `${head}${statements.map(delimited).join(needsDelimiter ? '\n\n' : BREAKPOINT)}\n`;
}

function tableOf(action: string, { table }: Options): string {
  if (table !== undefined) return table;
  throw new UsageError(`--table is missing. Write: pawl fence ${action} --table NAME --db DATABASE`);
}

function modeOf({ audit, enforce }: Options): GuardMode {
  if (audit !== enforce) return audit ? 'audit' : 'enforce';
  throw new UsageError(
    'Pass either --audit, which records writes without a token, or --enforce, which rejects them. Begin with --audit.',
  );
}

/** Rejects options that the action does not use, since the user has probably made a mistake. @throws UsageError */
function rejectUnusedOptions(action: string, options: Options, allowed: readonly string[]): void {
  const { table, resource, audit, enforce, sql } = options;
  for (const [name, value] of Object.entries({
    table,
    resource,
    audit,
    enforce,
    sql,
    'allow-insert': options['allow-insert'],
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
  const seen =
    unfenced.length === 0
      ? ['No write without a current token was recorded.']
      : ['Written without a current token:', ...unfenced.map(entry)];
  return `${[...guards.map(guardLine), '', ...seen].join('\n')}\n`;
}

function guardLine({ table, mode, resource = 'any resource', allowInsert }: GuardState): string {
  return printable(
    `${table}  ${mode}  needs the token of ${[resource].flat().join(' or ')}${allowInsert ? ', except for inserts' : ''}`,
  );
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
