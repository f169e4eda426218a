import { COMMANDS, type CommandName, type CommandSpec, isCommandName, type OptionSpec } from '../options.ts';
import { EXIT, EXIT_MEANINGS, EXITS } from '../output/exit-codes.ts';
import { paint, wrap } from '../output/terminal.ts';
import { jobCommandFor } from './job-verbs.ts';
import { db, json, schema, server, upgrade } from './option-spec.ts';
import { usage, withValue } from './usage.ts';
import { UsageError } from './usage-error.ts';

/** The longest line of the help, in columns. */
const WIDTH = 80;

const COMMAND_EXITS = 'the exit code of the command, or 128 + n if signal n ended it';

const COMMON_EXITS: readonly string[] = ['ok', 'usage', 'internal'];

/** Options that many commands have. The reference page explains them only once, and not for each command. */
const COMMON: Readonly<Record<string, OptionSpec>> = { db, schema, server, json, upgrade };

const names = Object.keys(COMMANDS).filter(isCommandName);

/** The headings of `pawl help`, and the commands below each. */
const TASKS: Readonly<Record<string, readonly CommandName[]>> = {
  'Run a command under a lock': ['run'],
  'Inspect and release locks': ['ls', 'inspect', 'top', 'request-finish', 'break'],
  'Operate scheduled jobs': names.filter((name) => name.includes('job')),
  'Protect your data': ['fence', 'fence-write', 'once', 'token-floor'],
  'Set up a store or a server': ['migrate', 'move', 'engines', 'advise', 'serve', 'token'],
  'Learn about Pawl': ['demo', 'help', 'version'],
};

/**
 * The text that `pawl help` prints.
 *
 * @param command the command to explain; `undefined` for a list of all commands.
 * @param markdown whether to return the reference page of all commands instead.
 * @throws UsageError if there is no such command.
 */
export function helpText(command: string | undefined, markdown: boolean): string {
  if (markdown) return referencePage();
  if (command === undefined) return overview();
  if (!isCommandName(command)) throw noCommand(command);
  return commandHelp(command);
}

/** The error for an unknown command. It lists the commands that exist. */
export function noCommand(name: string): UsageError {
  const meant = jobCommandFor(name);
  if (meant !== undefined)
    return new UsageError(`There is no command "${name}". Did you mean pawl ${meant}?`);
  const order = name.startsWith('-') ? ' Write options after the command.' : '';
  return new UsageError(
    `There is no command "${name}".${order} The commands are: ${names.join(', ')}. Run pawl help to see what each does.`,
  );
}

function overview(): string {
  const column = Math.max(...names.map((name) => name.length)) + 4;
  const lines = Object.entries(TASKS).flatMap(([task, commands]) => [
    paint('bold', `${task}:`),
    ...commands.map((name) => entry(`  ${name}`, column, COMMANDS[name].meaning)),
    '',
  ]);
  return `${[
    'Pawl: distributed locks with fencing tokens.',
    '',
    ...lines,
    'pawl COMMAND --help shows the options and exit codes of a command.',
    'pawl demo shows why a lock needs fencing tokens.',
  ].join('\n')}\n`;
}

function commandHelp(name: CommandName): string {
  const spec: CommandSpec = COMMANDS[name];
  const options = Object.entries(spec.options);
  const column = Math.max(0, ...options.map(([option, each]) => optionLabel(option, each).length)) + 4;
  const paragraphs = [
    paint('bold', wrap(usage(name), WIDTH, 2)),
    wrap(`${capitalize(spec.meaning)}.`, WIDTH),
  ];
  if (spec.details !== undefined) paragraphs.push(wrap(spec.details, WIDTH));
  if (options.length > 0) {
    const lines = options.map(([option, each]) =>
      entry(`  ${optionLabel(option, each)}`, column, describeOption(each)),
    );
    paragraphs.push([paint('bold', 'Options:'), ...lines].join('\n'));
  }
  if (spec.examples !== undefined) {
    const examples = spec.examples.map((example) => `  ${example}`);
    paragraphs.push([paint('bold', 'Examples:'), ...examples].join('\n'));
  }
  const codes = exitsOf(spec).map((exit) =>
    entry(
      `  ${String(EXIT[exit]).padStart(3)}`,
      7,
      (exit === 'failed' && spec.failsIf) || EXIT_MEANINGS[exit],
    ),
  );
  const own = spec.takesCommand === true ? [`       ${COMMAND_EXITS}`] : [];
  paragraphs.push([paint('bold', 'Exit codes:'), ...own, ...codes].join('\n'));
  return `${paragraphs.join('\n\n')}\n`;
}

/** Formats a name with its description to the right. Each line of the description begins at `column`. */
function entry(name: string, column: number, text: string): string {
  return wrap(`${name.padEnd(column)}${text}`, WIDTH, column - (name.length - name.trimStart().length));
}

function referencePage(): string {
  const codes = EXITS.map((exit) => `| ${EXIT[exit]} | ${EXIT_MEANINGS[exit]} |`);
  return [
    '# The command line',
    '',
    'This page lists the commands, options and exit codes of `pawl`. You can get the same text in a terminal with `pawl COMMAND --help`.',
    '',
    ...names.filter((name) => name !== 'help' && name !== 'version').flatMap(section),
    '## Common options',
    '',
    ...optionTable(Object.entries(COMMON)),
    '## Values and files',
    '',
    '- Write a TIME with its unit, such as `500ms`, `10s`, `5min`, `1h30m` or `1d`. Only `0` needs no unit.',
    '- A DATE is a date (which means midnight UTC), a time with its time zone, or a whole number. [Some ticks are rejected](schedulers.md#wrong-ticks).',
    "- A STORE can be a file name, but pawl won't create a new file whose name looks like a mistake: a host, a connection string, a quoted value, an unexpanded variable, `undefined` or `null`. If you do want such a name, start it with `./`. In a URL, percent-encode the password.",
    '- Files must be UTF-8 text, and may have a BOM or CRLF line endings. In JSON files, an unknown or duplicate field is an error. Certificates and keys must be PEM.',
    '- If the `--sequencer-key` file contains a secret, pawl removes the surrounding whitespace and uses the rest, including any line breaks inside it.',
    "- Pawl doesn't trim lock names or normalize their Unicode, so `café` in NFC and in NFD are two different locks.",
    '',
    '## Exit codes',
    '',
    `\`pawl run\` normally exits with ${COMMAND_EXITS}. In all other cases, \`pawl\` uses these codes:`,
    '',
    '| Code | Meaning |',
    '| --- | --- |',
    ...codes,
    '',
  ].join('\n');
}

function section(name: CommandName): string[] {
  const spec: CommandSpec = COMMANDS[name];
  const options = Object.entries(spec.options);
  const common = options
    .filter(([option, each]) => each === COMMON[option])
    .map(([option]) => `\`--${option}\``);
  const own = options.filter(([option, each]) => each !== COMMON[option]);
  return [
    `## ${name}`,
    '',
    `\`${usage(name)}\``,
    '',
    `${capitalize(spec.meaning)}.`,
    '',
    ...(spec.details === undefined ? [] : [spec.details, '']),
    ...(spec.failsIf === undefined ? [] : [`It exits with 1 if ${spec.failsIf}.`, '']),
    ...(own.length === 0 ? [] : optionTable(own)),
    ...(common.length === 0 ? [] : [`It also accepts [${common.join(', ')}](#common-options).`, '']),
    ...(spec.examples === undefined ? [] : ['```sh', ...spec.examples, '```', '']),
  ];
}

function optionTable(options: readonly (readonly [string, OptionSpec])[]): string[] {
  const rows = options.map(
    ([option, each]) => `| \`${optionLabel(option, each)}\` | ${describeOption(each)} |`,
  );
  return ['| Option | Meaning |', '| --- | --- |', ...rows, ''];
}

function exitsOf(spec: CommandSpec): (keyof typeof EXIT)[] {
  return EXITS.filter((exit) =>
    exit === 'failed' ? spec.failsIf !== undefined : [...COMMON_EXITS, ...(spec.exits ?? [])].includes(exit),
  );
}

function optionLabel(option: string, spec: OptionSpec): string {
  return spec.short === undefined ? withValue(option, spec) : `-${spec.short}, ${withValue(option, spec)}`;
}

function describeOption(spec: OptionSpec): string {
  const defaults = [
    spec.env && `$${spec.env}`,
    spec.fallbackEnv && `$${spec.fallbackEnv}`,
    spec.default,
    spec.otherwise,
  ].filter((each) => each !== undefined);
  return defaults.length === 0 ? spec.meaning : `${spec.meaning} (default: ${defaults.join(', else ')})`;
}

function capitalize(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}
