import { expect } from 'vitest';
import type { Bench } from './cli.ts';

/**
 * Runs every command on a store.
 *
 * @param name the kind of store, such as `redis`
 * @param finding what `pawl engines` must print about the settings of the server
 */
export async function everyCommandWorks(
  bench: Bench,
  name: string,
  address: string,
  finding: RegExp,
): Promise<void> {
  expect(await bench.run('migrate', '--db', address)).toMatchObject({
    code: 0,
    stdout: expect.stringContaining(`The ${name} store is ready.\n`),
    stderr: '',
  });
  const run = await bench.run('run', 'deploy', '--db', address, '--', 'sh', '-c', 'echo "$PAWL_TOKEN"');
  expect(run, run.stderr).toMatchObject({ code: 0, stdout: expect.stringMatching(/^\d+\n$/) });
  const floor = await bench.run('token-floor', '--at-least', '4000000000000000000', '--db', address);
  expect(floor, floor.stderr).toMatchObject({ code: 0, stdout: expect.stringContaining('Raised') });
  const next = await bench.run('run', 'deploy', '--db', address, '--', 'sh', '-c', 'echo "$PAWL_TOKEN"');
  expect(BigInt(next.stdout.trim())).toBeGreaterThan(4_000_000_000_000_000_000n);
  expect(await bench.run('ls', '--db', address)).toMatchObject({
    code: 0,
    stdout: `No lock is in use in ${address.replace(/\w+@/, '…@')}.\n`,
  });
  const engines = await bench.run('engines', '--db', address);
  expect(engines, engines.stderr).toMatchObject({ code: 0, stdout: expect.stringMatching(finding) });
  const data = JSON.parse((await bench.run('engines', '--json', '--db', address)).stdout);
  expect(data).toMatchObject({ guarantees: { engine: name }, findings: expect.any(Array) });
  const { server, url } = await bench.serve('--db', address);
  const served = await bench.run('run', 'deploy', '--server', url, '--', 'sh', '-c', 'echo "$PAWL_TOKEN"');
  expect(BigInt(served.stdout.trim()), served.stderr).toBeGreaterThan(BigInt(next.stdout.trim()));
  server.child.kill('SIGTERM');
  expect(await server.ended).toMatchObject({ code: 0 });
}
