import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Release } from '../test/releases/release.ts';
import { reportSpeedups } from './speedups.ts';

/** The servers, clients and folders of the running suite. */
export const resources = new AsyncDisposableStack();

/** Runs a suite, and then frees its {@link resources}. Skips it if its server is missing. */
export async function suite(hasServer: boolean, measure: () => Promise<void>): Promise<void> {
  if (!hasServer) return console.log(`\nSkipped ${process.argv[1]}: its server is not installed.`);
  await measure().finally(() => resources.disposeAsync());
  await reportSpeedups();
}

/** Starts a server for the running suite. */
export async function started<S extends { start(...args: never[]): Promise<void>; stop(): Promise<void> }>(
  server: S,
  ...args: Parameters<S['start']>
): Promise<S> {
  resources.defer(() => server.stop());
  await server.start(...args);
  return server;
}

/** Opens a client of Pawl for the running suite. */
export async function connected(release: Release, where: unknown) {
  const { connect } = await release.load('pawl');
  return resources.use(await connect(where));
}

export function temporaryFolder(): Disposable & { readonly path: string } {
  const path = mkdtempSync(join(tmpdir(), 'pawl-bench-'));
  return { path, [Symbol.dispose]: () => rmSync(path, { recursive: true, force: true }) };
}
