import type { TestProject } from 'vitest/node';
import { PostgresServer, postgresPrograms } from '../packages/pawl/test/engines/postgres-server.ts';

/** Starts the Postgres server that test files share. See `PostgresDatabase`. @returns a function that stops the server */
export default async function setup(project: TestProject): Promise<() => Promise<void>> {
  const bin = postgresPrograms();
  const server = new PostgresServer(bin, ['max_connections = 400']);
  if (bin !== undefined) await server.start();
  project.provide('postgresPort', server.port);
  return () => server.stop();
}
