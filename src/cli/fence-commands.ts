import { type CommandSpec, json, server } from './option-spec.ts';

/** The commands about fences, with their options and help texts. */
export const FENCE_COMMANDS = {
  'fence-write': {
    meaning: 'replace a file, unless it was written with a higher token',
    details:
      'pawl reads the new content from standard input and replaces the file atomically. FILE.pawl-fence stores the highest token so far, and pawl refuses lower tokens.\n\n' +
      'Call pawl fence-write --raise before a script reads FILE, so that earlier holders can no longer change FILE.',
    positionals: ['FILE'],
    examples: [
      "echo 'port = 80' | pawl fence-write app.conf --token 42",
      "pawl run app.conf -- sh -c 'date | pawl fence-write deployed-at'",
    ],
    exits: ['failed', 'unavailable'],
    options: {
      token: {
        type: 'token',
        value: 'N',
        env: 'PAWL_TOKEN',
        required: true,
        meaning: 'the fencing token of your lease',
      },
      raise: { type: 'flag', meaning: 'write nothing, but refuse lower tokens from now on' },
    },
  },
  fence: {
    meaning: 'audit or refuse unfenced writes to a table',
    details:
      'ACTION is install, report, remove or clean. Run pawl fence install --audit, fix every writer that pawl fence report lists, then run pawl fence install --enforce.\n\n' +
      'If you lock many names, run pawl fence clean each night to delete old tokens. ' +
      'For pawl fence clean, all tokens in the database must come from the one store of --locks or --server.\n\n' +
      'In Postgres, your account must own the table for pawl fence install. In MySQL, it needs the right TRIGGER.',
    positionals: ['ACTION'],
    exits: ['failed', 'unavailable'],
    options: {
      db: {
        type: 'text',
        value: 'DATABASE',
        required: true,
        meaning:
          'the database of the table: a SQLite file, postgres://…, mysql://…, or for clean also mongodb://…',
      },
      table: { type: 'text', value: 'NAME', meaning: 'the table, for install and remove' },
      resource: {
        type: 'texts',
        value: 'NAME',
        meaning:
          'accept only tokens of this resource; {column} stands for a value of the row, as in invoice:{id}; repeat it for each kind of writer',
        otherwise: 'any resource',
      },
      'allow-insert': { type: 'flag', meaning: 'let new rows pass without a token' },
      audit: { type: 'flag', meaning: 'record writes without a current token' },
      enforce: { type: 'flag', meaning: 'refuse writes without a current token' },
      sql: {
        type: 'flag',
        meaning: 'for install: change nothing, but print the statements for your migration tool',
      },
      fence: {
        type: 'text',
        value: 'NAME',
        meaning: 'the schema (Postgres), table (SQLite, MySQL) or collection (MongoDB) of the fence',
        otherwise: 'pawl_fence',
      },
      locks: {
        type: 'text',
        value: 'STORE',
        env: 'PAWL_DB',
        meaning: 'for clean: the store of the locks, as --db of other commands',
      },
      server: { ...server, meaning: 'for clean: a server instead', inPlaceOf: 'locks' },
      'once-older-than': {
        type: 'duration',
        value: 'TIME',
        meaning:
          'for clean: also delete the records of once that finished longer ago; their effects can then run again',
      },
      json,
    },
  },
} as const satisfies Record<string, CommandSpec>;
