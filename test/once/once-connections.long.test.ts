/** What `onceStore` does if it can't use its server. */

import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it, vi } from 'vitest';
import { once, onceStore } from '../../src/once/index.ts';
import { relayTo } from '../libraries/databases/relay.ts';
import { haveMongodb } from '../support/servers/mongodb-server.ts';
import { haveMysql } from '../support/servers/mysql-server.ts';
import { havePostgres } from '../support/servers/postgres-server.ts';
import { startMongodb, startMysql, startPostgres } from '../support/servers/tls-servers.ts';

const REFUSE = { onCrash: 'refuse' } as const;

const DATABASES = [
  {
    kind: 'Postgres',
    have: havePostgres,
    start: startPostgres,
    urlAt: (port) => `postgres://postgres@127.0.0.1:${port}/postgres?`,
    tls: 'sslmode=verify-full',
    noTimeouts: 'query_timeout=3600000',
  },
  {
    kind: 'MySQL',
    have: haveMysql,
    start: () => startMysql(),
    urlAt: (port) => `mysql://root@127.0.0.1:${port}/test?`,
    tls: 'ssl-mode=VERIFY_IDENTITY',
    noTimeouts: 'connectTimeout=0',
  },
  {
    kind: 'MongoDB',
    have: haveMongodb,
    start: startMongodb,
    urlAt: (port) => `mongodb://127.0.0.1:${port}/test?directConnection=true&`,
    tls: 'tls=true&serverSelectionTimeoutMS=2000',
    noTimeouts: 'timeoutMS=0&socketTimeoutMS=0&connectTimeoutMS=0',
  },
].filter(({ have }) => have());

describe.concurrent.for(DATABASES)(
  'onceStore on $kind',
  { timeout: 300_000 },
  ({ start, urlAt, tls, noTimeouts }) => {
    async function started(cleanup: AsyncDisposableStack): Promise<number> {
      const folder = cleanup.use(await mkdtempDisposable(join(tmpdir(), 'pawl-once-')));
      return cleanup.adopt(await start(folder.path), (server) => server.stop()).port;
    }

    it("O10: doesn't take a rejected certificate for an outage", async ({ expect }) => {
      await using cleanup = new AsyncDisposableStack();
      const store = cleanup.adopt(onceStore(urlAt(await started(cleanup)) + tls), (each) => each.close());
      await expect(once(store, 'k', expect.unreachable, REFUSE)).rejects.toMatchObject({
        code: 'PAWL_STORE_UNUSABLE',
        retryable: false,
        message: expect.stringContaining('certificate authority'),
      });
    });

    it('O11: ends all calls on a silent server and recovers, even if the URL turns the timeouts off', async ({
      expect,
    }) => {
      await using cleanup = new AsyncDisposableStack();
      const relay = cleanup.adopt(await relayTo(await started(cleanup)), (each) => void each.close());
      const store = cleanup.adopt(onceStore(urlAt(relay.port) + noTimeouts), (each) => each.close());
      const charge = vi.fn(() => 'paid');
      const pay = (key) => once(store, key, charge, { onCrash: 'repeat' }).catch(({ code }) => code);
      await store.list();
      const endSilence = relay.silence();
      const codes = await Promise.all(Array.from({ length: 200 }, (_, id) => pay(`order-${id}`)));
      expect(new Set(codes)).toEqual(new Set(['PAWL_ENGINE_UNAVAILABLE']));
      endSilence();
      await expect.poll(() => pay('later'), { timeout: 200_000 }).toBe('paid');
      expect(charge).toHaveBeenCalledOnce();
    });
  },
);
