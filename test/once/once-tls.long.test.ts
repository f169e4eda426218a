/** Whether `onceStore` encrypts its connections if its URL doesn't mention TLS. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { Gateway } from '../engines/gateway.ts';
import { haveMariadb, MariadbServer } from '../support/servers/mariadb-server.ts';
import { haveMysql } from '../support/servers/mysql-server.ts';
import { havePostgres, PostgresServer } from '../support/servers/postgres-server.ts';
import { startMysql } from '../support/servers/tls-servers.ts';
import { payments } from './bursts.ts';

const POSTGRES = 'postgres://postgres@127.0.0.1:PORT/postgres';
const MYSQL = 'mysql://root@127.0.0.1:PORT/test';

/** Opens a store behind a gateway. @returns a function that makes a payment, and tells whether the gateway could read it */
async function watched(server: { port: number }, url: string): Promise<() => Promise<string>> {
  const gateway = await new Gateway(server.port).start();
  onTestFinished(() => gateway.stop());
  const { table, pay } = await payments(url.replace('PORT', String(gateway.port)));
  let count = 0;
  return async () => {
    const [key, seen] = [`order-${++count}`, []];
    gateway.onMessage = (data) => seen.push(data);
    const result = await pay(key, { onCrash: 'repeat' });
    if (result !== key) return result;
    return seen.some((data) => data.includes(key) || data.includes(table)) ? 'plain' : 'encrypted';
  };
}

const travels = async (server, url) => (await watched(server, url))();

async function started(server) {
  onTestFinished(() => server.stop());
  await server.start();
  return server;
}

describe.skipIf(!havePostgres())('once on Postgres, with TLS', { timeout: 120_000 }, () => {
  it('O10: uses the TLS that the server offers, unless the URL or PGSSLMODE turns it off', async () => {
    const server = await started(new PostgresServer());
    await server.useTls();
    expect(await travels(server, POSTGRES)).toBe('encrypted');
    for (const off of ['sslmode=disable', 'ssl=false'])
      expect(await travels(server, `${POSTGRES}?${off}`)).toBe('plain');
    vi.stubEnv('PGSSLMODE', 'disable');
    onTestFinished(() => void vi.unstubAllEnvs());
    expect(await travels(server, POSTGRES)).toBe('plain');
  });

  it('O10: follows a server that has TLS after an outage, and then only admits this user without it', async () => {
    const server = await started(new PostgresServer());
    const pay = await watched(server, POSTGRES);
    expect(await pay()).toBe('plain');
    await server.kill();
    for (const _ of [1, 2]) expect(await pay()).toBe('PAWL_ENGINE_UNAVAILABLE');
    await server.useTls();
    await expect.poll(pay).toBe('encrypted');
    await server.kill();
    writeFileSync(join(server.data, 'pg_hba.conf'), 'hostnossl all all all trust\n');
    await server.start();
    await expect.poll(pay).toBe('plain');
  });
});

describe('once on MySQL, with TLS', { timeout: 120_000 }, () => {
  it.skipIf(!haveMysql())(
    'O10: uses the TLS that the server offers, unless the URL turns it off',
    async () => {
      const server = await startMysql();
      onTestFinished(() => server.stop());
      expect(await travels(server, MYSQL)).toBe('encrypted');
      expect(await travels(server, `${MYSQL}?ssl-mode=DISABLED`)).toBe('plain');
    },
  );

  it.skipIf(!haveMariadb())('O10: works with a server that has no TLS', async () => {
    expect(await travels(await started(new MariadbServer(['--skip-ssl'])), MYSQL)).toBe('plain');
  });
});
