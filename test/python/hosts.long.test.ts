/** Follows the README's advice on threads, asyncio, web servers and signals. Most tests also show what happens without it. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it, onTestFinished } from 'vitest';
import { listens } from '../examples/application.ts';
import { CHECKOUT } from '../samples/assemble.ts';
import { client, running } from '../server/setup.ts';
import { freePort, havePackage, works } from '../support/servers/server-tools.ts';
import { PYTHON, PYTHON_ENV } from './holder.ts';

const README = CHECKOUT.read('clients/python/README.md');
const havePython = havePackage('python3', () => works(PYTHON, ['--version']));
const haveFastapi = havePackage('python3-fastapi python3-uvicorn', () =>
  works(PYTHON, ['-c', 'import fastapi, uvicorn']),
);
const haveUwsgi = havePackage('uwsgi-core uwsgi-plugin-python3', () => works('uwsgi_python3', ['--version']));

/** Starts a lock server. `run` starts a Python program, which has a `client` for that server. */
async function setUp() {
  const { server } = await running();
  const pawl = await client(server.url);
  function run(code: string, [program, ...args] = [PYTHON, '-u', '-c']) {
    const start = `import asyncio, ctypes, signal, socket, sys, time, pawl\nclient = pawl.Client('${server.url}')`;
    const child = spawn(program, [...args, start + code.replaceAll(/^ {6}/gm, '')], { env: PYTHON_ENV });
    onTestFinished(() => void child.kill('SIGKILL'));
    const seen = { child, output: '', exitCode: once(child, 'close').then(([exitCode]) => exitCode) };
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (seen.output += text));
    return seen;
  }
  return { pawl, run, isHeld: async (name: string) => (await pawl.inspect(name)).holders.length > 0 };
}

describe.skipIf(!havePython)('a Python program (clients/python/README.md)', { timeout: 180_000 }, () => {
  it('L1: releases the lock of a canceled task only if the whole block is in to_thread', async () => {
    const { pawl, run, isHeld } = await setUp();
    const blockers = [await pawl.acquire('whole'), await pawl.acquire('acquire')];
    const python = run(`
      def work():
          with client.acquire('whole'): print('ran')
      async def main():
          calls = [asyncio.to_thread(work), asyncio.to_thread(client.acquire, 'acquire')]
          tasks = [asyncio.create_task(call) for call in calls]
          await asyncio.to_thread(input)
          print('canceled', all(task.cancel() for task in tasks))
          await asyncio.sleep(600)
      asyncio.run(main())`);
    for (const name of ['whole', 'acquire'])
      await expect.poll(() => pawl.inspect(name)).toMatchObject({ waiting: 1 });
    python.child.stdin.write('\n');
    await expect.poll(() => python.output).toContain('canceled True');
    for (const blocker of blockers) await blocker.release();
    await expect.poll(() => python.output).toContain('ran');
    await expect.poll(() => Promise.all([isHeld('whole'), isHeld('acquire')])).toEqual([false, true]);
  });

  it('L1: releases its lock on SIGTERM only with the handler', async () => {
    const { run, isHeld } = await setUp();
    for (const handler of [/`(signal\.signal.*?)`/.exec(README)[1], '']) {
      const python = run(`\n${handler}\nwith client.acquire('a', ttl=600): print('held'); time.sleep(600)`);
      await expect.poll(() => python.output).toContain('held');
      python.child.kill('SIGTERM');
      await python.exitCode;
      expect(await isHeld('a')).toBe(handler === '');
    }
  });

  it('C2: keeps a lease through calls that hold the GIL if the TTL covers all of them, and not just the longest', async () => {
    const { run } = await setUp();
    // With luck, a renewal gets through between two calls, so three programs try the short TTL.
    const [all, ...longest] = [20, 4, 4, 4].map((ttl, index) =>
      run(`
      with client.acquire('lock ${index}', ttl=${ttl}):
          for _ in range(5): ctypes.PyDLL(None).sleep(2)`),
    );
    expect(await all.exitCode).toBe(0);
    expect(await Promise.all(longest.map(({ exitCode }) => exitCode))).toContain(1);
    expect(longest.map(({ output }) => output).join()).toContain('LeaseLostError');
  });

  it("C10: loses its lease while it can't look up the server", async () => {
    const python = (await setUp()).run(`
      def fail(*_): raise socket.gaierror(socket.EAI_AGAIN, 'Temporary failure in name resolution')
      with client.acquire('a', ttl=10):
          socket.getaddrinfo = fail
          time.sleep(10)`);
    await python.exitCode;
    expect(python.output).toContain('LeaseLostError');
  });

  it.skipIf(!haveFastapi)(
    'L2: serves more requests than FastAPI has threads if the endpoint takes the lock',
    async () => {
      const [{ pawl, run }, port] = [await setUp(), await freePort()];
      run(`
      import fastapi, uvicorn
      app = fastapi.FastAPI()
      @app.get('/')
      def endpoint():
          with client.acquire('a', ttl=60, wait=120): return 1
      uvicorn.run(app, host='127.0.0.1', port=${port})`);
      await expect.poll(() => listens(port)).toBe(true);
      const blocker = await pawl.acquire('a');
      const requests = Array.from({ length: 60 }, async () =>
        (await fetch(`http://127.0.0.1:${port}`)).text(),
      );
      await expect.poll(() => pawl.inspect('a')).toMatchObject({ waiting: 40 });
      await blocker.release();
      expect(await Promise.all(requests)).toEqual(requests.map(() => '1'));
    },
  );

  it.skipIf(!haveUwsgi)(
    'C2: renews a lease between the requests of uWSGI with the flag for threads',
    async () => {
      const [{ run, isHeld }, port] = [await setUp(), await freePort()];
      const flags = /uWSGI.*?`(--.*?)`/.exec(README)?.slice(1) ?? [];
      run(
        `
      def application(env, respond):
          client.acquire('a', ttl=8)
          respond('204 No Content', [])
          return []`,
        ['uwsgi_python3', `--http-socket=127.0.0.1:${port}`, ...flags, '--eval'],
      );
      await expect.poll(() => listens(port)).toBe(true);
      expect((await fetch(`http://127.0.0.1:${port}`)).status).toBe(204);
      await sleep(10_000);
      expect(await isHeld('a')).toBe(true);
    },
  );
});
