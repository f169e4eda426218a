/**
 * Runs a scenario in a network namespace of its own. A Node process can't move to another namespace, so the test starts this
 * file again under `unshare`, and the scenario and all of its servers run there.
 */
import { execFile } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import type { TestContext } from 'vitest';
import { havePackage, works } from '../support/servers/server-tools.ts';
import { findTool, Network } from './network.ts';

/** How long a scenario may take, in ms. Its test needs a longer timeout, so that the scenario can still stop its servers. */
export const SCENARIO_TIMEOUT_MS = 240_000;

/** The first argument of a scenario's default export. */
export interface Scene {
  readonly network: Network;
  /** Stops this server when the scenario ends, even if it fails. @returns the server */
  keep<S extends { stop(): Promise<void> }>(server: S): S;
}

/** Skips the test if this machine doesn't allow network namespaces, or lacks the tools. */
export function skipWithoutNamespaces({ skip }: TestContext): void {
  skip(
    !works('unshare', ['--net', 'true']),
    'creating a network namespace needs root with CAP_SYS_ADMIN on Linux',
  );
  const hasTools = havePackage('nftables iproute2', () => ['nft', 'ip', 'ss'].every(findTool));
  skip(!hasTools, 'dropping packets needs nftables and iproute2');
}

/**
 * Runs `scenarios/NAME.ts`, and rejects with its error if it fails.
 *
 * @param input the scenario's second argument, which is passed as JSON
 */
export async function runInNamespace(context: TestContext, name: string, input: object = {}): Promise<void> {
  skipWithoutNamespaces(context);
  const node = [process.execPath, '--conditions=pawl-source', import.meta.filename];
  await promisify(execFile)('unshare', ['--net', ...node, name, JSON.stringify(input)]);
}

async function runScenario(name: string, input: object): Promise<never> {
  const servers: { stop(): Promise<void> }[] = [];
  const scene: Scene = {
    network: new Network(),
    keep(server) {
      servers.push(server);
      return server;
    },
  };
  try {
    const { default: scenario } = await import(`./scenarios/${name}.ts`);
    await Promise.race([
      scenario(scene, input),
      new Promise((_, reject) => process.on('uncaughtException', reject)),
      sleep(SCENARIO_TIMEOUT_MS).then(() => Promise.reject(new Error('The scenario has timed out.'))),
    ]);
  } catch (error) {
    console.error(error);
    process.exitCode = 1;
  }
  await Promise.allSettled(servers.map((server) => server.stop()));
  process.exit();
}

if (import.meta.main) await runScenario(process.argv[2], JSON.parse(process.argv[3]));
