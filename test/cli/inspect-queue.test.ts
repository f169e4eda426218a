import { describe, expect, it } from 'vitest';
import { heldUpSemaphore, longQueue } from '../server/queues.ts';
import { ask, client, running } from '../server/setup.ts';
import { Bench } from './cli.ts';

const bench = new Bench();

describe.each(['--db', '--server'])('pawl inspect %s', (flag) => {
  async function setUp() {
    const place = flag === '--db' ? bench.db : (await running()).server.url;
    const inspect = async (...args: string[]) =>
      (await bench.run('inspect', 'x', flag, place, ...args)).stdout;
    return { pawl: await client(place), inspect };
  }

  it("shows each waiter's time and limit, and that the first holds up the queue", async () => {
    const { pawl, inspect } = await setUp();
    await heldUpSemaphore(pawl, 'x');
    expect(await inspect()).toMatch(
      /tenant=small \(place 1, for \d+s, limit 2\)\n.*tenant=large \(place 2, for \d+s, limit 5\)\n.*holds up the queue. Its limit is 2/,
    );
  });

  it('pages through a queue, and finds a tenant behind 200 others (docs/troubleshooting.md)', async () => {
    const { pawl, inspect } = await setUp();
    await longQueue(pawl, 'x', 200);
    const front = await inspect();
    expect(front).toContain('and 191 more waiting; to see them, pass --from 10');
    expect(front).not.toContain('holds up');
    expect(await inspect('--from', '10')).toMatch(/place 11,.*place 110,.*pass --from 110/s);
    const [, owner] = /waiting: (.*tenant=acme) \(place 201,/.exec(await inspect('--from', '110')) ?? [];
    for (const search of ['tenant=acme', 'ACM', owner])
      expect(JSON.parse(await inspect('--search', search, '--json'))).toMatchObject({
        waiting: 201,
        found: 1,
        waiters: [{ ahead: 200, owner: { tenant: 'acme' } }],
      });
    expect(await inspect('--search', 'nobody')).toContain('0 of 201 waiters');
  });
});

it('counts and numbers the waiters of a queue that takes several reads, and sends no session id', async () => {
  const { server, engine } = await running();
  await longQueue(await client(engine), 'x', 1100);
  const page = async (query: string) => (await ask(server.url, 'GET', `/v1/locks/x/waiters?${query}`)).body;
  expect(await page('limit=1')).toMatchObject({ found: 1101, waiters: [{ ahead: 0 }] });
  expect(await page('from=999&limit=2')).toMatchObject({
    found: 1101,
    waiters: [{ ahead: 999 }, { ahead: 1000 }],
  });
  expect(await page('search=acme')).toEqual({
    found: 1,
    waiters: [{ ahead: 1100, mode: 'exclusive', owner: expect.any(Object), sinceMs: expect.any(Number) }],
  });
});
