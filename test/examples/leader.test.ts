import { connect } from 'pawl';
import { describe, expect, it } from 'vitest';
import { havePostgres } from '../support/servers/postgres-server.ts';
import { Application } from './application.ts';
import { ENDLESS, SLOW } from './faults.ts';
import { followReadme } from './readme.ts';

describe.skipIf(!havePostgres())('examples/leader', () => {
  const app = new Application('examples/leader');

  it('books each sale once, although leaders are killed, paused and stopped, and steps fail', async () => {
    const { url, rows } = await app.database();
    const spawn = (env = {}) => app.spawn({ DATABASE_URL: url, ...env });
    const revenue = () => rows('SELECT cents::int, last_sale::int FROM revenue');

    const doomed = spawn(ENDLESS);
    await doomed.says('booking sale 1');
    const paused = spawn(SLOW);
    await doomed.kill();
    await paused.says('booking sale 1');
    paused.pause();
    const steady = spawn();
    await expect.poll(revenue, { timeout: 60_000 }).toEqual([{ cents: 600, last_sale: 3 }]);
    paused.resume();
    await paused.says('had an error in its step');
    expect(await revenue()).toEqual([{ cents: 600, last_sale: 3 }]);

    await steady.kill('SIGTERM');
    await rows('INSERT INTO sale (cents) VALUES (400)');
    await paused.says('booking sale 4');
    await expect.poll(revenue).toEqual([{ cents: 1000, last_sale: 4 }]);

    await rows('ALTER TABLE sale RENAME TO away');
    await paused.says('does not exist');
    await rows('ALTER TABLE away RENAME TO sale');
    await rows('INSERT INTO sale (cents) VALUES (500)');
    await paused.says('booking sale 5');
    await paused.kill('SIGTERM');
    expect(await revenue()).toEqual([{ cents: 1500, last_sale: 5 }]);
  });

  it('a single candidate keeps working after steps that fail, or hang for longer than maxHoldMs', async () => {
    const { url, rows } = await app.database();
    const replica = app.spawn({ DATABASE_URL: url, STEP_MS: '5000' });
    const count = (text) => replica.output.split(text).length - 1;
    await replica.says('booking sale 3');

    await rows('ALTER TABLE sale RENAME TO away');
    await replica.until(() => count('does not exist') > 3, 'ten seconds of errors');
    await rows('ALTER TABLE away RENAME TO sale');
    expect(replica.output).not.toContain('maxHoldMs');

    await rows('BEGIN; LOCK TABLE sale');
    await replica.says('held for its maxHoldMs');
    await rows('INSERT INTO sale (cents) VALUES (400); COMMIT');
    await expect.poll(() => rows('SELECT cents::int FROM revenue')).toEqual([{ cents: 1000 }]);
  });

  it('lets a standby take over when the leader is asked to finish', async () => {
    const { url, rows } = await app.database();
    const first = app.spawn({ DATABASE_URL: url });
    await first.says('booking sale 3');
    const second = app.spawn({ DATABASE_URL: url });
    await using operator = await connect(url);
    await expect.poll(async () => (await operator.inspect('bookkeeper')).waiting).toBe(1);
    const [{ token }] = (await operator.inspect('bookkeeper')).holders;
    await operator.requestFinish('bookkeeper');
    const leader = async () => (await operator.inspect('bookkeeper')).holders[0]?.token;
    await expect.poll(leader).toBeGreaterThan(token);
    await rows('INSERT INTO sale (cents) VALUES (400)');
    await second.says('booking sale 4');
    expect(first.exit).toBeUndefined();
  });

  it('works as its README says', () =>
    followReadme(app, { readyAt: 'booking sale 3', prints: [/\b1000\b/] }));
});
