import { describe, expect, it } from 'vitest';
import { havePostgres } from '../engines/postgres-server.ts';
import { freePort } from '../engines/server-tools.ts';
import { Application } from './application.ts';
import { ENDLESS, SLOW } from './faults.ts';
import { followReadme } from './readme.ts';

describe.skipIf(!havePostgres())('examples/token-refresh', () => {
  const app = new Application('examples/token-refresh');

  it('sends each refresh token once, and keeps the late result of a paused holder', async () => {
    const { url, rows } = await app.database();
    await rows("INSERT INTO credential (account, refresh_token) VALUES ('bob', 'bob.0')");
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
    expect(await Promise.all([late, ...waiting])).toEqual(
      Array(21).fill({ status: 200, body: { accessToken: 'access-1' } }),
    );
    await rows("UPDATE credential SET expires_at = now() WHERE account = 'ada'");
    expect((await token(steady, 'ada')).body).toEqual({ accessToken: 'access-2' });
    await expect
      .poll(() => provider.output.match(/re(fresh|vok)ed \w+/g))
      .toEqual(['refreshed ada', 'refreshed bob', 'refreshed ada']);
  });

  it('works as its README says', () => followReadme(app, { prints: [/^(.+)\1$/s] }));
});
