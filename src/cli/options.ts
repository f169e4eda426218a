import { FENCE_COMMANDS } from './fence-commands.ts';
import { LOCK_COMMANDS } from './lock-commands.ts';
import { type CommandSpec, db, json, type OptionTypes } from './option-spec.ts';
import { SERVICE_COMMANDS } from './service-commands.ts';

export type { CommandSpec, OptionSpec, OptionTypes } from './option-spec.ts';

/** All commands and their options. The parser, the help and the reference page use this one table, so they always agree. */
export const COMMANDS = {
  ...LOCK_COMMANDS,
  ...FENCE_COMMANDS,
  ...SERVICE_COMMANDS,
  engines: {
    meaning: 'show the guarantees of each kind of store, and check your store',
    positionals: [],
    examples: ['pawl engines', 'pawl engines --db locks.db'],
    exits: ['unavailable'],
    options: {
      json,
      db: {
        type: 'text',
        value: 'STORE',
        meaning: 'the store to check',
      },
    },
  },
  migrate: {
    meaning: 'create or upgrade the tables of a store',
    details:
      'Needed only if the account of your application may not create tables. Run it with one that may.',
    positionals: [],
    examples: ['pawl migrate --db locks.db'],
    exits: ['unavailable'],
    options: { json, db },
  },
  'token-floor': {
    meaning: 'raise all future tokens, after the restore of a backup',
    details:
      'A restored store would grant old tokens again, and fences would refuse them. Pass the highest token that the errors name.',
    positionals: [],
    examples: ['pawl token-floor --at-least 1000000'],
    exits: ['unavailable'],
    options: {
      'at-least': {
        type: 'token',
        value: 'N',
        required: true,
        meaning: 'all later tokens are higher than N',
      },
      json,
      db,
    },
  },
  advise: {
    meaning: 'measure the pauses of this machine and recommend a TTL',
    positionals: [],
    options: {
      for: {
        type: 'duration',
        value: 'TIME',
        default: '30s',
        meaning: 'how long to measure',
      },
      work: {
        type: 'duration',
        value: 'TIME',
        default: '500ms',
        meaning: 'how long a holder works, on average',
      },
      crashes: {
        type: 'share',
        value: 'SHARE',
        default: '0.001',
        meaning: 'the fraction of holders that crash',
      },
      pauses: {
        type: 'text',
        value: 'FILE',
        meaning: 'read pauses from this file instead, in ms, one per line',
      },
      json,
      db: {
        type: 'text',
        value: 'STORE',
        meaning: 'measure this store too',
      },
    },
  },
  demo: {
    meaning: 'show the late write of a paused holder, with and without a fence',
    positionals: [],
    exits: ['failed'],
    options: {},
  },
  help: {
    meaning: 'show all commands, or the help of one',
    positionals: ['COMMAND?'],
    options: { markdown: { type: 'flag', meaning: 'print the reference page' } },
  },
  version: { meaning: 'show the version', positionals: [], options: {} },
} as const satisfies Record<string, CommandSpec>;

export type CommandName = keyof typeof COMMANDS;

type Options<C extends CommandName> = (typeof COMMANDS)[C]['options'];

/**
 * The type of an option's value. The value can be `undefined` only if the option is not required, has no default and is no flag.
 */
type Value<O> = O extends { readonly type: infer T extends keyof OptionTypes }
  ? O extends { readonly type: 'flag' } | { readonly default: string } | { readonly required: true }
    ? OptionTypes[T]
    : OptionTypes[T] | undefined
  : never;

/** The options and arguments that the user has given to one command. */
export interface Parsed<C extends CommandName> {
  readonly options: { readonly [K in keyof Options<C>]: Value<Options<C>[K]> };
  readonly positionals: readonly string[];
  /** For `pawl run`: the command to run, which the user writes after `--`. */
  readonly command: readonly string[];
}

export function isCommandName(name: string): name is CommandName {
  return Object.hasOwn(COMMANDS, name);
}
