import { randomUUID } from 'node:crypto';
import { describe, expect, it } from 'vitest';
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
