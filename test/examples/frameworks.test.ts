import { writeFileSync } from 'node:fs';
import { request } from 'node:http';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { connect, type Pawl } from '../../src/index.ts';
import { ROOT } from '../releases/release.ts';
import { CHECKOUT } from '../samples/assemble.ts';
import { haveRedis, RedisServer } from '../support/servers/redis-server.ts';
import { documentedPrograms, saveProgram } from '../support/servers/server-tools.ts';
import { Application, type Replica } from './application.ts';

const COMMANDS = {
  Next: 'node_modules/.bin/next start --hostname 127.0.0.1',
  Express: 'node express.js',
  Fastify: 'node fastify.js',
  Hono: 'node hono.js',
};
const MOMENTS = ['before the grant', 'before the first byte', 'in mid-answer'];
const CASES = Object.keys(COMMANDS).flatMap((framework) => MOMENTS.map((moment) => [framework, moment]));

const eventually = (check: () => Promise<void>) => vi.waitFor(check, { timeout: 60_000, interval: 200 });

describe.skipIf(!haveRedis())('the program of docs/tasks/conversations.md', () => {
  const app = new Application('test/examples/frameworks');
  const store = new RedisServer();
  const servers = new Map<string, Replica>();
  let redis: Redis;
  let pawl: Pawl;
  let chats = 0;

  beforeAll(async () => {
    await store.start();
    const env = { REDIS_URL: `redis://127.0.0.1:${store.port}`, NEXT_TELEMETRY_DISABLED: '1' };
    redis = new Redis(env.REDIS_URL);
    pawl = await connect(env.REDIS_URL);
    const [chat] = documentedPrograms('tasks/conversations');
    saveProgram(join(app.folder, 'chat.js'), chat);
    const [, advice] = /`(after\(lease.*?)`/.exec(CHECKOUT.read('docs/deploy/nextjs.md'));
    const nextChat = chat.replace(/lease\.waitUntil\((.*)\)/, advice.replace('promise', '$1'));
    saveProgram(join(app.folder, 'next-chat.js'), `import { after } from 'next/server';\n${nextChat}`);
    saveProgram(join(app.folder, 'order.js'), documentedPrograms('deploy/nextjs')[0]);
    await app.run('node_modules/.bin/next build', env);
    const start = async ([name, command]) => servers.set(name, await app.serve(env, command));
    await Promise.all(Object.entries(COMMANDS).map(start));
  }, 600_000);
  afterAll(async () => {
    await Promise.all([...servers.values()].map((server) => server.kill()));
    await pawl?.close();
    redis?.disconnect();
    await store.stop();
  });

  /** Begins a conversation whose first client leaves at this moment. Resolves when it has left, and its run has begun. */
  async function startAbandonedChat(way: string, framework: string, moment: string) {
    const id = `${++chats}`;
    const name = `chat:${id}`;
    const server = servers.get(framework);
    const other = servers.get(framework === 'Hono' ? 'Fastify' : 'Hono');
    const reaches = (step) =>
      eventually(async () => expect(await redis.smembers(`steps:${id}`), server.output).toContain(step));
    const words = () => redis.lrange(`words:${id}`, 0, -1);
    const stop = async ({ url }) => (await fetch(`${url}/stop/${id}`, { method: 'POST' })).json();

    const blocker = moment === 'before the grant' ? await pawl.acquire(name) : undefined;
    const url = `${server.url}/${way}/${id}?prompt=first${moment === 'before the first byte' ? '&late' : ''}`;
    let received = '';
    const tab = request(url, { method: 'POST', agent: false }, (response) =>
      response.on('data', (part) => (received += part)).on('error', () => {}),
    );
    tab.on('error', () => {}).end();
    if (blocker) await eventually(async () => expect((await pawl.inspect(name)).waiting).toBe(1));
    else await reaches('first granted');
    if (moment === 'in mid-answer') await eventually(async () => expect(received).toContain('text-delta'));
    tab.destroy();
    await reaches('first left');
    // If the machine has stalled, the waiter has broken this lease.
    await blocker?.release().catch(() => {});
    await reaches('first granted');

    return {
      name,
      reaches,
      stop: () => stop(other),
      complete: () => redis.sadd(`complete:${id}`, 'first'),
      isFree: () => eventually(async () => expect((await pawl.inspect(name)).holders).toEqual([])),
      async goesOn(prompt = 'first') {
        const count = async () => (await words()).filter((word) => word === prompt).length;
        const before = await count();
        await eventually(async () => expect(await count()).toBeGreaterThan(before + 2));
      },
      async answers() {
        const saved = await redis.lrange(`answers:${id}`, 0, -1);
        return saved.map((json) => JSON.parse(json).parts.find(({ type }) => type === 'text').text);
      },
      /** Sends the next message to another instance, and checks that it runs alone and that the first server is still up. */
      async next() {
        const response = await fetch(`${other.url}/${way}/${id}?prompt=next`, { method: 'POST' });
        const text = response.text();
        await this.goesOn('next');
        await redis.sadd(`complete:${id}`, 'next');
        expect(await text).toContain('"delta":"end"');
        await this.isFree();
        expect((await words()).join(' ')).toMatch(/^(first )*next( next)*$/);
        expect(await stop(server).catch(() => server.output)).toBe(0);
        // Next survives these, and only prints them.
        expect(server.output).not.toMatch(/unhandledRejection|uncaughtException/);
      },
    };
  }

  const whole = (word) => expect.stringMatching(new RegExp(`^(${word} )+end$`));
  const partial = expect.stringMatching(/^(first )+$/);

  it.concurrent.for(CASES)(
    'H1: in %s, a run outlives a client that leaves %s (docs/tasks/conversations.md)',
    async ([framework, moment]) => {
      const play = async (interrupt, first) => {
        const chat = await startAbandonedChat('waitUntil', framework, moment);
        await chat.goesOn();
        await interrupt(chat);
        await chat.next();
        expect(await chat.answers()).toEqual([...first, whole('next')]);
      };
      const stop = async (chat) => {
        expect(await chat.stop()).toBe(1);
        await chat.isFree();
      };
      // The save then fails, and with it the body that nobody reads.
      const breakLock = async ({ name, reaches }) => {
        const [{ token }] = (await pawl.inspect(name)).holders;
        await pawl.breakLock(name, { token, reason: 'a test' });
        await reaches('first aborted');
      };
      await Promise.all([
        play((chat) => chat.complete().then(chat.isFree), [whole('first')]),
        play(stop, [partial]),
        play(() => {}, [partial]),
        play(breakLock, []),
      ]);
    },
  );

  // Each row has its own server, because the work of one would keep it alive for the others.
  it.concurrent.for([
    ['responds to an open request', 'order', 200],
    ['finishes a callback whose caller has left', 'order', 'left'],
    ['saves a stream whose reader has left', 'chat', 'left'],
    ['saves a stream whose reader left before the grant', 'chat', 'left early'],
  ])('on SIGTERM, Next %s (docs/deploy/nextjs.md)', async ([, kind, outcome], { onTestFinished }) => {
    const id = ++chats;
    const server = await app.serve({ REDIS_URL: `redis://127.0.0.1:${store.port}` }, `exec ${COMMANDS.Next}`);
    onTestFinished(() => server.kill());
    const holders = async () => (await pawl.inspect(`${kind}:${id}`)).holders;
    const blocker = outcome === 'left early' ? await pawl.acquire(`chat:${id}`) : undefined;
    const tab = request(`${server.url}/shutdown?lock=${kind}:${id}`, { method: 'POST', agent: false }).end();
    const status = new Promise((resolve) => {
      tab.on('response', (response) => resolve(response.resume().statusCode));
      tab.on('error', () => resolve('cut off'));
    });
    await eventually(async () => {
      if (blocker) expect(blocker.finishRequested.aborted).toBe(true);
      else expect(await holders(), server.output).toHaveLength(1);
    });
    if (kind === 'chat' && !blocker) await status;
    if (outcome !== 200) tab.destroy();

    const exited = server.kill('SIGTERM');
    await sleep(1000); // A server that doesn't wait for the work exits in this time.
    await blocker?.release().catch(() => {});
    await redis.sadd(`complete:${id}`, 'first');
    await exited;
    expect([await redis.llen(`answers:${id}`), await holders()], server.output).toEqual([1, []]);
    if (outcome === 200) expect(await status).toBe(outcome);
  });

  it('type-checks against the AI SDK and Next', async () => {
    // Next has no export map, so outside its bundler the import needs an extension.
    const order = documentedPrograms('deploy/nextjs')[0].replace('next/server', '$&.js');
    writeFileSync(join(app.folder, 'typed-order.ts'), order);
    writeFileSync(join(app.folder, 'typed.ts'), documentedPrograms('tasks/conversations')[0]);
    const flags = `--strict --skipLibCheck --module nodenext --types node --typeRoots ${join(ROOT, 'node_modules/@types')}`;
    await app.run(`${join(ROOT, 'node_modules/.bin/tsc')} --noEmit ${flags} typed.ts typed-order.ts`);
  });
});
