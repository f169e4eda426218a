import { has, type Unsupported, unsupported } from './adapter.ts';

/** Clients that resemble one that Pawl knows, but cannot work. Each has its marks, and what to use instead. */
const LOOK_ALIKES: readonly (readonly [isIt: (client: object) => boolean, reason: string])[] = [
  [
    (client) =>
      typeof client === 'function' && has(client, 'query', 'unsafe', 'transaction') && !has(client, 'begin'),
    "This is Neon's HTTP client, which cannot keep a transaction open. Pass a Pool of @neondatabase/serverless or of pg.",
  ],
  [
    (client) => has(client, 'duplicate', '_initCommands') && 'context' in client,
    'This is ioredis-mock, which does not run the scripts of Pawl. In tests, keep the locks in memoryEngine() of pawl/engines/memory.',
  ],
  [
    (client) => has(client, 'evalsha', 'createScript', 'addTelemetry'),
    "This is Upstash's HTTP client. Pass the database's rediss:// address, or a client of ioredis or node-redis. " +
      'In tests, keep the locks in memoryEngine() of pawl/engines/memory.',
  ],
  [
    (client) => has(client, 'execute', 'executeMultiple', 'batch'),
    'This is a client of libSQL, which Pawl knows only below Prisma. Pass a database of node:sqlite or better-sqlite3.',
  ],
  [
    (client) => has(client, 'prepare', 'exec', 'each', 'get', 'all'),
    'This is a database of sqlite3, whose calls are asynchronous. Pass one of node:sqlite or better-sqlite3, or an ORM on top of it.',
  ],
  [
    (client) => has(client, 'prepare', 'batch', 'dump'),
    'This is a database of Cloudflare D1, which cannot keep a transaction open. Use a fence in Postgres or MySQL.',
  ],
  [
    (client) => has(client, 'prepare', 'exec', 'getRowsModified'),
    'This is a database of sql.js. Pass one of node:sqlite or better-sqlite3.',
  ],
  [
    (client) =>
      has(client, 'query', 'escapeId') && ('_protocol' in client || '_acquiringConnections' in client),
    'This is a client of the driver mysql, which uses callbacks. Pass a pool of mysql2/promise.',
  ],
];

/** The refusal of a look-alike. `undefined` for every other value. */
export function lookAlike(client: unknown): Unsupported | undefined {
  const found = has(client) ? LOOK_ALIKES.find(([isIt]) => isIt(client)) : undefined;
  return found && unsupported(found[1]);
}
