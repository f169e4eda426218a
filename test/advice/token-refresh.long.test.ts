import { join } from 'node:path';
import { once, onceStore } from 'pawl/fences/once';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { TokenEndpoint } from '../examples/token-endpoint.ts';
import { installed } from '../guides/scene.ts';
import { relayTo } from '../libraries/databases/relay.ts';
import { CHECKOUT } from '../samples/assemble.ts';
import { havePostgres } from '../support/servers/postgres-server.ts';
import { quote } from './database-setup.ts';
import { databaseFor, loadSample } from './guide-sample.ts';

const page = 'docs/tasks/token-refresh.md';

describe.skipIf(!havePostgres())('the token refresh', () => {
  const FRESH = { accessToken: 'a2', refreshToken: 'r2', expiresAt: 'infinity' };
  const EXPIRE = `UPDATE credential SET expires_at = '-infinity'`;
  const SHORT_TIMEOUTS = {
    'connectionTimeoutMillis: 60_000': 'connectionTimeoutMillis: 5000',
    'query_timeout: 60_000': 'query_timeout: 5000',
  };

  /** Runs the sample for the expired account `ada`. Only the pool of the tokens connects through the relay. */
  async function start({ replace = {}, poolSettings = {} } = {}) {
    const database = await databaseFor(
      page,
      `INSERT INTO credential VALUES ('ada', 'r1', 'a1', '-infinity')`,
    );
    const { url, port, pool, select, newClient } = database;
    const relay = await relayTo(port);
    const tokenPool = await loadSample(
      { page, declares: 'const tokenPool', replace: poolSettings },
      {
        process: { env: { DATABASE_URL: url.replace(`:${port}`, `:${relay.port}`) } },
        console: { error() {} },
      },
    );
    const store = onceStore(url);
    onTestFinished(async () => {
      relay.close();
      await Promise.all([tokenPool.end(), store.close()]);
    });
    const refresh = vi.fn(async () => FRESH);
    const accessTokenOn = (pawl) =>
      loadSample(
        { page, declares: 'function accessToken', replace },
        { pawl, pool, store, tokenPool, provider: { refresh }, console: { error() {} } },
      );
    const accessToken = await accessTokenOn(newClient());
    const stored = () => select('SELECT DISTINCT refresh_token FROM credential');
    return { ...database, relay, tokenPool, store, refresh, accessToken, accessTokenOn, stored };
  }

  it('saves the new tokens after old and new connections have gone silent (docs/tasks/token-refresh.md)', async () => {
    const { relay, tokenPool, refresh, accessToken, stored } = await start({ poolSettings: SHORT_TIMEOUTS });
    let allowNewConnections: () => void;
    refresh.mockImplementation(async () => {
      allowNewConnections = relay.silence();
      return FRESH;
    });
    const query = vi.spyOn(tokenPool, 'query');
    const token = accessToken('ada');
    // The first save times out on an open connection, and the second one while it connects.
    await expect
      .poll(() => query.mock.settledResults.filter(({ type }) => type === 'rejected').length)
      .toBeGreaterThan(1);
    allowNewConnections();
    expect([await token, await stored()]).toEqual(['a2', ['r2']]);
    expect(refresh).toHaveBeenCalledOnce();
  });

  it("doesn't abandon a read on the server while a long migration blocks it (docs/tasks/token-refresh.md)", async () => {
    const { pool, accessToken } = await start({ poolSettings: SHORT_TIMEOUTS });
    const migration = await pool.connect();
    await migration.query('BEGIN; ALTER TABLE credential ADD scope text');
    const token = accessToken('ada').catch(String);
    await migration.query('SELECT pg_sleep(7); COMMIT').finally(() => migration.release());
    expect(await token).toBe('a2');
  });

  it("doesn't hold up a payment while a migration blocks its saves (docs/tasks/token-refresh.md)", async () => {
    const { pool, select, store, accessToken, stored } = await start();
    await select(`INSERT INTO credential SELECT n, 'r1' FROM generate_series(1, 4) n`);
    const migration = await pool.connect();
    await migration.query('BEGIN; CREATE INDEX ON credential (expires_at)');
    const tokens = Promise.all((await select('SELECT account FROM credential')).map(accessToken));
    try {
      const blocked = `SELECT pid FROM pg_stat_activity WHERE datname = current_database()
        AND wait_event_type = 'Lock' AND query LIKE 'UPDATE credential%'`;
      await expect.poll(() => select(blocked)).toHaveLength(5);
      const pay = vi.fn(() => once(store, 'charge-1', () => 'paid', { onCrash: 'refuse' }));
      pay();
      await expect.poll(() => pay).toHaveResolvedWith('paid');
    } finally {
      await migration.query('COMMIT').finally(() => migration.release());
      await tokens;
    }
    expect(await stored()).toEqual(['r2']);
  });

  it("finds its table with the application's search_path (docs/tasks/token-refresh.md)", async () => {
    const poolSettings = { 'new Pool({': "$& options: '-c search_path=shop'," };
    const { pool, select, accessToken } = await start({ poolSettings });
    pool.on('acquire', (client) => client.query('SET search_path = shop, public'));
    await select('CREATE SCHEMA shop');
    await select('ALTER TABLE credential SET SCHEMA shop');
    expect(await accessToken('ada')).toBe('a2');
    expect(await select('SELECT refresh_token FROM shop.credential')).toEqual(['r2']);
  });

  it('rejects an unknown account with an error that names it (docs/tasks/token-refresh.md)', async () => {
    const { accessToken } = await start();
    await expect(accessToken('grace')).rejects.toThrow(/account.*grace/);
  });

  it('refreshes once and saves the new tokens if the response has no expires_in (docs/tasks/token-refresh.md)', async () => {
    const expiry = new Function(
      '{ expires_in }',
      `return ${quote('tasks/token-refresh', /`(new Date\(.+?)`/)}`,
    );
    // The sample would repeat a save that fails forever.
    const { refresh, accessToken, stored } = await start({ replace: { '.catch(console.error)': '' } });
    refresh.mockResolvedValue({ ...FRESH, expiresAt: expiry({}) });
    expect([await accessToken('ada'), await accessToken('ada'), await stored()]).toEqual([
      'a2',
      'a2',
      ['r2'],
    ]);
    expect(refresh).toHaveBeenCalledOnce();
  });

  it('keeps the user signed in if a request of openid-client hangs in a shutdown (docs/tasks/token-refresh.md)', async () => {
    const { dependencies } = JSON.parse(CHECKOUT.read('examples/token-refresh/package.json'));
    const modules = installed(`openid-client@${dependencies['openid-client']}`);
    const oidc = await import(join(modules, 'openid-client/build/index.js'));
    const endpoint = await TokenEndpoint.start({ hangsOnce: true });
    const config = new oidc.Configuration(
      { issuer: endpoint.url, token_endpoint: endpoint.url },
      'app',
      'secret',
    );
    oidc.allowInsecureRequests(config);
    new Function('config', quote('reference/once', /`(config\.timeout.+?)`/))(config);

    const { newClient, refresh, accessToken, accessTokenOn } = await start();
    const stopping = newClient();
    let hasExited = false;
    refresh.mockImplementationOnce((token) =>
      oidc.refreshTokenGrant(config, token).finally(() => hasExited && new Promise(() => {})),
    );
    (await accessTokenOn(stopping))('ada').catch(() => {});
    await expect.poll(() => endpoint.received).toEqual(['r1']);
    await stopping.close({ drainMs: 25_000 });
    hasExited = true;
    expect(await accessToken('ada')).toBe('a2');
  }, 180_000);

  it('keeps the refresh token if the provider sends no new one (docs/tasks/token-refresh.md)', async () => {
    const { select, refresh, accessToken, stored } = await start();
    refresh.mockResolvedValue({ ...FRESH, refreshToken: undefined });
    expect([await accessToken('ada'), await stored()]).toEqual(['a2', ['r1']]);
    await select(EXPIRE);
    await expect(accessToken('ada')).rejects.toMatchObject({ code: 'PAWL_ONCE_UNRECORDED' });
  });

  it('without singleUse, reuses a token, and saves its replacement after losing the lock (docs/tasks/token-refresh.md)', async () => {
    const text = CHECKOUT.read(page);
    const replace = {
      [/singleUse: \{.*?\n {4}\},/s.exec(text)[0]]: '',
      'compute(oldToken) {': `compute() { ${/`(const oldToken = .*?)`/.exec(text)[1]};`,
    };
    const { select, newClient, refresh, accessToken, stored } = await start({ replace });
    const operator = newClient();
    refresh
      .mockResolvedValueOnce({ ...FRESH, refreshToken: undefined })
      .mockResolvedValueOnce({ ...FRESH, refreshToken: 'r1' })
      .mockImplementationOnce(async () => {
        const [{ token }] = (await operator.inspect('refresh:ada')).holders;
        await operator.breakLock('refresh:ada', { token, reason: 'a pause' });
        return FRESH;
      });
    for (const expected of ['r1', 'r1', 'r2']) {
      await select(EXPIRE);
      expect([await accessToken('ada'), await stored()]).toEqual(['a2', [expected]]);
    }
    expect(refresh.mock.calls.map(([token]) => token)).toEqual(['r1', 'r1', 'r1']);
  });
});
