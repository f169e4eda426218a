import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { release } from '../releases/release.ts';
import { client, running } from './setup.ts';

it('C2: pawl run --server with protocol 1 waits for a lock, and then holds it beyond the TTL', async () => {
  const { server } = await running();
  const today = await client(server.url);
  const lease = await today.acquire('x');
  const args = ['run', 'x', '--server', server.url, '--ttl', '15s', '--', 'sh', '-c', 'sleep 16; echo done'];
  const run = promisify(execFile)(process.execPath, [release('0.1.0', '4c317ed').bin, ...args]);
  await expect.poll(async () => (await today.inspect('x')).waiting).toBe(1);
  await lease.release();
  expect((await run).stdout).toBe('done\n');
});
