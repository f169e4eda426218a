import { randomUUID } from 'node:crypto';
import { describe, expect, it, vi } from 'vitest';
import { ask, client, running, until } from './setup.ts';

describe('J1: a tick can still run after an HTTP client abandons it', () => {
  it.each(['no id', 'a UUID', 'a session', 'a session that it closes'])(
    'by disconnecting before the grant, with %s',
    async (form) => {
      const { url } = (await running({ limits: { reconnectMs: 500 } })).server;
      const pawl = await client(url);
      const { session } = (await ask(url, 'POST', '/v1/sessions', { ttlMs: 60_000 })).body;
      const ids = form.startsWith('a session')
        ? { session, request: 'r' }
        : { ttlMs: 60_000, request: form === 'a UUID' ? randomUUID() : undefined };
      await pawl.oncePer('job', { exactly: 1 }, async () => {
        const stop = new AbortController();
        const waiting = fetch(`${url}/v1/locks/job/acquire`, {
          method: 'POST',
          headers: { 'content-type': 'application/json' },
          body: JSON.stringify({ ...ids, waitMs: 30_000, tick: { atMs: 2 } }),
          signal: stop.signal,
        });
        await until(async () => (await pawl.inspect('job')).waiting === 1);
        stop.abort();
        await waiting.catch(() => {});
        // The server has seen the end of that connection by the time it answers a new one.
        for (let i = 0; i < 3; i += 1) await ask(url, 'GET', '/livez');
      });
      if (form.endsWith('closes')) await ask(url, 'DELETE', `/v1/sessions/${session}`);
      await until(async () => (await pawl.inspect('job')).holders.length === 0);
      expect(await pawl.oncePer('job', { exactly: 2 }, () => {})).toMatchObject({ ran: true });
    },
  );

  it.each([true, false])(
    'by closing its session, but only if it reports the grant as unused (unused=%s) (docs/reference/http.md)',
    async (unused) => {
      const { url } = (await running()).server;
      const { session } = (await ask(url, 'POST', '/v1/sessions', {})).body;
      await ask(url, 'POST', '/v1/locks/job/acquire', { session, request: 'r', tick: { atMs: 2 } });
      await ask(url, 'DELETE', `/v1/sessions/${session}?unused=${unused}`);
      expect(await (await client(url)).oncePer('job', { exactly: 2 }, () => {})).toMatchObject({
        ran: unused,
      });
    },
  );
});

describe('J2: closing an unused session leaves the tick open', () => {
  /** A session whose engine holds back the first call of `method` until the test resumes it. */
  async function stalledAt(method: 'commit' | 'endSession') {
    const { server, engine } = await running();
    const { url } = server;
    const { session } = (await ask(url, 'POST', '/v1/sessions', { ttlMs: 60_000 })).body;
    const [reached, resumed] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    const original = engine[method].bind(engine) as (argument: unknown) => Promise<never>;
    vi.spyOn(engine, method).mockImplementationOnce(async (argument: unknown) => {
      reached.resolve();
      await resumed.promise;
      return original(argument);
    });
    const call = { session, request: 'r', waitMs: 30_000, tick: { atMs: 2 } };
    return {
      url,
      engine,
      reached: reached.promise,
      resume: resumed.resolve,
      acquire: () => ask(url, 'POST', '/v1/locks/job/acquire', call),
      close: () => ask(url, 'DELETE', `/v1/sessions/${session}?unused=true`),
      runs: async () => (await (await client(url)).oncePer('job', { exactly: 2 }, () => {})).ran,
    };
  }

  it("if its acquire hasn't reached the store yet", async () => {
    const { url, engine, reached, resume, acquire, close, runs } = await stalledAt('commit');
    const acquiring = acquire();
    await reached;
    // The acquire gets through at the worst moment, which is just before its session ends.
    const endSession = engine.endSession.bind(engine);
    vi.spyOn(engine, 'endSession').mockImplementation((id) => acquiring.then(() => endSession(id)));
    const closing = close();
    for (let i = 0; i < 3; i += 1) await ask(url, 'GET', '/livez');
    resume();
    await Promise.all([acquiring, closing]);
    expect(await runs()).toBe(true);
  });

  it('if its acquire arrives while the session is being closed', async () => {
    const { reached, resume, acquire, close, runs } = await stalledAt('endSession');
    const closing = close();
    await reached;
    expect((await acquire()).body.code).toBe('PAWL_SESSION_ENDED');
    resume();
    await closing;
    expect(await runs()).toBe(true);
  });
});
