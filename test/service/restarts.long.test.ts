import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { describe, expect, it, onTestFinished } from 'vitest';
import { CHECKOUT } from '../samples/assemble.ts';
import { client } from '../server/setup.ts';
import { PostgresDatabase } from '../support/servers/postgres-database.ts';
import { havePostgres } from '../support/servers/postgres-server.ts';
import { documentedPrograms, freePort, saveProgram } from '../support/servers/server-tools.ts';
import { startLogging } from './process.ts';

function save(program: string): string {
  const folder = mkdtempSync(fileURLToPath(new URL('../.snippets-', import.meta.url)));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  saveProgram(join(folder, 'service.js'), program);
  return join(folder, 'service.js');
}

/** Saves the page's program, with a tick every second. The TTL outlasts the test, so only a release frees a lock. */
function saveService(): string {
  const program = documentedPrograms('deploy/service')[0]
    .replace("'* * * * *'", "'* * * * * *'")
    .replace('defaults: {', '$& ttlMs: 600_000,');
  expect(program).toMatch(/ttlMs.*'report', '(\* ){5}\*'/s);
  return save(program);
}

async function startInstance(file: string, DATABASE_URL: string, HOST = '127.0.0.1') {
  const port = await freePort();
  const instance = startLogging([file], { DATABASE_URL, HOST, PORT: String(port) });
  await expect
    .poll(() => instance.lines.some(({ msg }) => msg.includes('listening')), { timeout: 60_000 })
    .toBe(true);
  const debit = async (id: number) => {
    const answer = await fetch(`http://${HOST}:${port}/wallets/${id}`, { method: 'POST' });
    await answer.text();
    return answer.status;
  };
  return { ...instance, debit };
}

describe.skipIf(!havePostgres())('the service of docs/deploy/service.md', () => {
  it('serves a request and shuts down if its code blocks are pasted in the order of the page', async () => {
    const database = new PostgresDatabase();
    await database.create();
    const supplied = `const debit = (lease) => lease.transaction(pool, (tx) => tx.query('SELECT 1'));
      const sendReport = () => {};
      const publishNextBatch = () => {};`;
    const blocks = CHECKOUT.read('docs/deploy/service.md').match(
      /(?<=^```(?:ts|typescript)\n).*?(?=^```)/gms,
    );
    const instance = await startInstance(save([supplied, ...blocks].join('\n')), database.url);
    expect(await instance.debit(1)).toBe(204);
    instance.child.kill('SIGTERM');
    expect(await instance.exitCode).toBe(0);
  }, 120_000);

  // Only Linux has a second loopback address by default.
  it.runIf(process.platform === 'linux')('listens on the address in HOST', { timeout: 120_000 }, async () => {
    const database = new PostgresDatabase();
    await database.create();
    const instance = await startInstance(saveService(), database.url, '127.0.0.2');
    expect(await instance.debit(1)).toBe(204);
  });

  it('J1: 10 rolling restarts under load interrupt no callback, run no tick twice, and release every lock', async () => {
    const database = new PostgresDatabase();
    await database.create();
    const file = saveService();
    const all = await Promise.all([1, 2].map(() => startInstance(file, database.url)));
    const serving = [...all];
    const pawl = await client(database.url);
    const statuses = [];
    let isLoaded = true;
    onTestFinished(() => {
      isLoaded = false;
    });
    const callers = Array.from({ length: 9 }, async (_, caller) => {
      for (let i = caller; isLoaded; i += 1, await sleep(10))
        statuses.push(await serving[i % serving.length].debit(1 + (caller % 3)).catch(() => 'refused'));
    });
    const loggedTasks = ({ lines }, verb: string) =>
      lines.filter(({ msg }) => msg.endsWith(verb)).map(({ msg }) => msg.slice(0, -verb.length));

    for (let round = 0; round < 10; round += 1) {
      const [old] = serving;
      await expect.poll(() => loggedTasks(old, ' ends').length).toBeGreaterThan(5);
      await expect
        .poll(() => loggedTasks(old, ' begins').length - loggedTasks(old, ' ends').length, { interval: 5 })
        .not.toBe(0);
      old.child.kill('SIGTERM');
      serving.shift();
      expect(await old.exitCode).toBe(0);
      for await (const { holders } of pawl.list())
        expect(holders.map(({ owner }) => owner.pid)).not.toContain(String(old.child.pid));
      all.push(await startInstance(file, database.url));
      serving.push(all.at(-1));
    }
    isLoaded = false;
    await Promise.all(callers);
    for (const { child } of serving) child.kill('SIGTERM');
    expect(await Promise.all(serving.map(({ exitCode }) => exitCode))).toEqual([0, 0]);

    for (const instance of all)
      expect(loggedTasks(instance, ' ends').sort()).toEqual(loggedTasks(instance, ' begins').sort());
    const done = all.flatMap((instance) => loggedTasks(instance, ' ends'));
    const ticks = done.filter((what) => what.startsWith('report'));
    expect(ticks.length).toBeGreaterThan(3);
    expect(ticks).toEqual([...new Set(ticks)]);
    expect(done).toContain('batch');
    const debits = done.filter((what) => what.startsWith('debit'));
    expect(statuses.filter((status) => status === 204)).toHaveLength(debits.length);
    expect(statuses.filter((status) => ![204, 503, 'refused'].includes(status))).toEqual([]);
    // Pino's level 40 is `warn`. A busy machine can miss a tick of one second.
    const alarms = all
      .flatMap(({ lines }) => lines)
      .filter(({ level, event }) => level >= 40 && event !== 'jobMissed');
    expect(alarms).toEqual([]);
  }, 400_000);

  it('exits within 30 s of SIGTERM, even if the client of a running request keeps its connection open', async () => {
    const database = new PostgresDatabase();
    await database.create();
    const instance = await startInstance(saveService(), database.url);
    instance.child.stdout.on('data', (lines) => {
      if (lines.includes('debit 1 begins')) instance.child.kill('SIGTERM');
    });
    expect(await instance.debit(1)).toBe(204);
    await expect.poll(() => instance.child.exitCode, { timeout: 30_000 }).toBe(0);
  }, 120_000);

  it('starts during an outage, responds with 503, logs it through pino, and exits on SIGTERM', async () => {
    const instance = await startInstance(
      saveService(),
      `postgres://postgres@127.0.0.1:${await freePort()}/app`,
    );
    expect(await instance.debit(1)).toBe(503);
    instance.child.kill('SIGTERM');
    expect(await instance.exitCode).toBe(0);
    expect(instance.lines.filter(({ event }) => event !== undefined)).toMatchObject([
      { level: 40, event: 'storeUnavailable', msg: expect.stringContaining('does not answer') },
    ]);
  }, 120_000);
});
