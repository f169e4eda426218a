import { subscribe } from 'node:diagnostics_channel';

/** A query logger as applications write it, which relies on getting the string that its library's types promise. */
export function logStatement(text: string): void {
  if (typeof text === 'string') return;
  const error = new TypeError(`A query logger expected a string, but got a value of type ${typeof text}.`);
  // Pawl or the library may swallow the error, so also fail the run with an unhandled rejection.
  void Promise.reject(error);
  throw error;
}

export const drizzleLogger = { logQuery: logStatement };
export const kyselyLogger = ({ query }) => logStatement(query.sql);

// These drivers have no option for a logger, but publish the statements of all their clients. `pg`, PGlite, `node:sqlite` and
// Bun's clients run without one.
subscribe('tracing:mysql2:query:start', ({ query }) => logStatement(query));
for (const driver of ['ioredis', 'node-redis'])
  subscribe(`tracing:${driver}:command:start`, ({ command }) => logStatement(command));
