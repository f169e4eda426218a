import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { createPool } from 'mysql2/promise';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../src/index.ts';
import { Bench } from '../../cli/cli.ts';
import { haveMysql, MysqlServer } from '../../support/servers/mysql-server.ts';
import { documentedPrograms, runProgram, saveProgram } from '../../support/servers/server-tools.ts';
import { ask, MYSQL_SERVERS } from './mysql-fixture.ts';

const bench = new Bench();
const [lockProgram, invoiceProgram] = documentedPrograms('databases/mysql');

describe.each(MYSQL_SERVERS)('$kind as the only database', { timeout: 120_000 }, ({ Server }) => {
  const server = new Server();
  beforeAll(async () => {
    await server.start();
    await ask(server.address, 'CREATE TABLE invoice AS SELECT 42 AS id, 0 AS total');
  }, 600_000);
  afterAll(() => server.stop());

  it('the first sample takes a lock and exits (docs/databases/mysql.md)', () => {
    expect(runProgram(lockProgram, { DATABASE_URL: server.address })).toMatch(/with token \d+\n$/);
  });

  it('S7: the documented invoice program saves and exits, and its write is rejected if it was paused past its TTL', async () => {
    const folder = mkdtempSync(join(import.meta.dirname, '../..', '.snippets-'));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    const stopping = invoiceProgram
      // With `fenced`, it is the database that rejects the late write, and not the client.
      .replace("withLock('invoice:42',", '$& { fenced: true, ttlMs: 2000 },')
      .replace('await lease.transaction', "console.log('stops'); process.kill(process.pid, 'SIGSTOP'); $&");
    saveProgram(join(folder, 'stopping.js'), stopping);
    const environment = { DATABASE_URL: server.address };
    const child = spawn(process.execPath, ['--conditions=pawl-source', join(folder, 'stopping.js')], {
      env: { ...process.env, ...environment },
    });
    onTestFinished(() => void child.kill('SIGKILL'));
    const complaint = child.stderr.toArray();
    await once(child.stdout, 'data');

    expect(runProgram(invoiceProgram, environment)).toBe('saved\n');
    child.kill('SIGCONT');
    expect((await complaint).join('')).toContain('PAWL_STALE_TOKEN');
    expect(await ask(server.address, 'SELECT total FROM invoice')).toEqual([{ total: 100 }]);
  });

  it('S7: pawl fence clean forgets the tokens of free locks, and keeps those of held ones', async () => {
    const pool = createPool(server.address);
    onTestFinished(() => pool.end());
    await using pawl = await connect(pool);
    const options = { table: 'cleaned' };
    await pawl.withLock('old', (lease) => lease.transaction(pool, () => {}, options));
    await using held = await pawl.acquire('held', { ttlMs: 600_000 });
    await held.transaction(pool, () => {}, options);
    const db = ['--db', server.address];
    const cleaned = await bench.run('fence', 'clean', ...db, '--fence', 'cleaned', '--locks', server.address);
    expect(cleaned, cleaned.stderr).toMatchObject({
      code: 0,
      stdout: expect.stringContaining('old tokens of 1 resource'),
    });
    await held.transaction(pool, () => {}, options);
    expect(await bench.run('fence', 'report', ...db)).toMatchObject({ code: 0, stderr: '' });
  });
});

it.skipIf(!haveMysql())(
  'a MySQL connection string with ssl uses TLS, and verifies the certificate',
  async () => {
    const server = new MysqlServer(['--require-secure-transport=ON']);
    onTestFinished(() => server.stop());
    await server.start();
    await expect(connect(`${server.address}?ssl=false`)).rejects.toThrow(/insecure transport/);
    await expect(connect(`${server.address}?ssl={}`)).rejects.toThrow(/self-signed/);
    const address = `${server.address.replace('mysql', 'MySQL')}?ssl={"rejectUnauthorized":false}`;
    // A process that does not close its client must still end.
    const program = `const { connect } = await import('pawl');
    await (await connect(process.env.ADDRESS)).withLock('x', () => console.log('held'));`;
    expect(runProgram(program, { ADDRESS: address })).toBe('held\n');
  },
  120_000,
);
