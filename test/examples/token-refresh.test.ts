import { describe, expect, it } from 'vitest';
import { havePostgres } from '../support/servers/postgres-server.ts';
import { freePort } from '../support/servers/server-tools.ts';
import { Application } from './application.ts';
import { ENDLESS, SLOW } from './faults.ts';
import { followReadme } from './readme.ts';
import { TokenEndpoint } from './token-endpoint.ts';

const grantsOf = (provider) => provider.output.match(/^(refreshed|refused) \w+/gm);

describe.skipIf(!havePostgres())('examples/token-refresh', () => {
  const app = new Application('examples/token-refresh');

  it('sends each refresh token once, and keeps the late result of a paused holder', async () => {
    const { url, rows } = await app.database();
    const provider = await app.start({}, 'npm run provider');
    const start = (env) => app.start({ DATABASE_URL: url, PROVIDER_URL: provider.url, ...env });
    const unconnected = { PROVIDER_URL: `http://127.0.0.1:${await freePort()}` };
    const [steady, cutOff, paused, doomed] = await Promise.all(
      [{}, unconnected, SLOW, { ...ENDLESS, RUN_MS: '1000' }].map(start),
    );
    const token = (replica, account) => replica.post(`/accounts/${account}/token`);

    expect(await token(cutOff, 'ada')).toMatchObject({ status: 503 });
    const late = token(paused, 'ada');
    await paused.says('answered for ada');
    paused.pause();
    const waiting = Array.from({ length: 20 }, () => token(steady, 'ada'));

    const unanswered = token(doomed, 'bob').catch(() => 'no answer');
    await doomed.says('answered for bob');
    await doomed.kill();
    // This answer needs the lease of the killed holder to expire. That of the paused holder is older.
    expect(await token(steady, 'bob')).toEqual({ status: 401, body: { code: 'PAWL_ONCE_UNFINISHED' } });
    expect(await unanswered).toBe('no answer');

    paused.resume();
    const answers = await Promise.all([late, ...waiting]);
    const [{ access_token: accessToken }] = await rows("SELECT * FROM credential WHERE account = 'ada'");
    expect(answers).toEqual(Array(21).fill({ status: 200, body: { accessToken } }));

    await rows("UPDATE credential SET expires_at = now() WHERE account = 'ada'");
    const drained = token(paused, 'ada');
    await paused.until(() => paused.output.match(/answered for ada/g).length === 2, 'its second refresh');
    await paused.kill('SIGTERM');
    expect(await drained).toMatchObject({ status: 200 });
    expect(await token(steady, 'ada')).toEqual(await drained);
    await expect.poll(() => grantsOf(provider)).toEqual(['refreshed ada', 'refreshed bob', 'refreshed ada']);
  });

  it('refreshes once for many callers that get a 401, and never repeats a token that the provider has refused (docs/tasks/token-refresh.md)', async () => {
    const { url, rows } = await app.database();
    await rows("UPDATE credential SET access_token = 'revoked', expires_at = 'infinity'");
    await rows("UPDATE credential SET refresh_token = 'revoked' WHERE account = 'bob'");
    const provider = await app.start({}, 'npm run provider');
    const replicas = await Promise.all(
      [1, 2].map(() => app.start({ DATABASE_URL: url, PROVIDER_URL: provider.url })),
    );
    const profile = async (index, account) => {
      const response = await fetch(`${replicas[index % 2].url}/accounts/${account}/profile`);
      return [response.status, await response.json()];
    };

    const profiles = await Promise.all(Array.from({ length: 20 }, (_, index) => profile(index, 'ada')));
    expect(profiles).toEqual(Array(20).fill([200, { sub: 'ada' }]));
    expect(await profile(0, 'bob')).toEqual([401, { code: 'invalid_grant' }]);
    expect(await profile(1, 'bob')).toEqual([401, { code: 'PAWL_ONCE_UNFINISHED' }]);
    await expect.poll(() => grantsOf(provider)).toEqual(['refreshed ada', 'refused invalid_grant']);
  });

  it('keeps trying to save the new tokens while the database fails', async () => {
    const { url, rows } = await app.database();
    const provider = await app.start({}, 'npm run provider');
    const replica = await app.start({ DATABASE_URL: url, PROVIDER_URL: provider.url });

    await rows('ALTER TABLE credential ADD CONSTRAINT outage CHECK (false) NOT VALID');
    const response = replica.post('/accounts/ada/token');
    await replica.says('"outage"');
    await rows('ALTER TABLE credential DROP CONSTRAINT outage');
    expect(await response).toMatchObject({ status: 200 });
    expect(grantsOf(provider)).toEqual(['refreshed ada']);
  });

  it('refreshes once and saves the new tokens if the response has no expires_in (docs/tasks/token-refresh.md)', async () => {
    const { url, rows } = await app.database();
    const endpoint = await TokenEndpoint.start();
    const replica = await app.start({ DATABASE_URL: url, PROVIDER_URL: endpoint.url });

    const first = replica.post('/accounts/ada/token');
    first.catch(() => {});
    const saved =
      "SELECT refresh_token FROM credential WHERE account = 'ada' AND expires_at > now() + '14 min'";
    await expect.poll(() => rows(saved)).toEqual([{ refresh_token: 'r2' }]);
    const responses = [await first, await replica.post('/accounts/ada/token')];
    expect(responses).toEqual(Array(2).fill({ status: 200, body: { accessToken: 'a2' } }));
    expect(endpoint.received).toEqual(['first-of-ada']);
  });

  it('keeps the user signed in if the provider hangs in a shutdown (docs/tasks/token-refresh.md)', async () => {
    const { url } = await app.database();
    const endpoint = await TokenEndpoint.start({ hangsOnce: true });
    const env = { DATABASE_URL: url, PROVIDER_URL: endpoint.url };
    // To save time, a timeout that would end well before Kubernetes's SIGKILL takes a second, and a longer one never ends.
    const hurry = `const { timeout } = AbortSignal;
      AbortSignal.timeout = (ms) => (ms < 25_000 ? timeout(1000) : new AbortController().signal);`;
    const [stopping, steady] = await Promise.all([
      app.start(env, `exec node --import "data:text/javascript,${encodeURIComponent(hurry)}" server.js`),
      app.start(env),
    ]);

    stopping.post('/accounts/ada/token').catch(() => {});
    await expect.poll(() => endpoint.received).toHaveLength(1);
    void stopping.kill('SIGTERM');
    await expect.poll(() => stopping.exit, { timeout: 30_000 }).toBe(0);
    expect(await steady.post('/accounts/ada/token')).toEqual({ status: 200, body: { accessToken: 'a2' } });
  });

  it('works as its README says', () =>
    followReadme(app, { prints: [/^(\{"accessToken".+)\1$/s], logs: 'refreshed ada' }));
});
