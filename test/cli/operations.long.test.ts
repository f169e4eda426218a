import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { connect } from '../../src/index.ts';
import { mongodbOnceStore, mysqlOnceStore, once, postgresOnceStore } from '../../src/once/index.ts';
import { tokenAt } from '../../src/tokens/clock-token.ts';
import { Bench } from './cli.ts';
import { STORES } from './operated-stores.ts';

const bench = new Bench();
const ONCE = { Postgres: postgresOnceStore, MySQL: mysqlOnceStore, MongoDB: mongodbOnceStore };
const UNINSTALL = {
  Postgres: 'DROP SCHEMA IF EXISTS pawl, pawl_fence, pawl_once CASCADE; DROP TABLE IF EXISTS pawl_once',
  MySQL: 'DROP TABLE IF EXISTS pawl_entry, pawl_session, pawl_message, pawl_meta, pawl_fence, pawl_once',
};
const AHEAD = 8_000_000_000_000_000n;

async function succeeds(...args: string[]) {
  const result = await bench.run(...args);
  expect(result, result.stderr).toMatchObject({ code: 0 });
  return result.stdout;
}

describe.each(STORES)('on $kind', ({ kind, server: makeServer, place: placeAt }) => {
  const server = makeServer?.();
  beforeAll(() => server?.start(), 120_000);
  afterAll(() => server?.stop());
  const newPlace = async () => placeAt(server, bench.folder);

  it('read-only commands create nothing in the store', async () => {
    const { address, contents } = await newPlace();
    for (const command of [['ls'], ['jobs'], ['inspect', 'x'], ['top', '--once']])
      expect(await succeeds(...command, '--db', address)).toContain(address.split('/').at(-1));
    expect((await contents?.()) ?? []).toEqual([]);
  });

  it('read-only commands need no write privileges, and hide expired holders', async () => {
    const { address, reader = async () => address } = await newPlace();
    await using pawl = await connect(address);
    const { token } = await pawl.acquire('held', { ttlMs: 60_000 });
    await pawl.oncePer('nightly', { exactly: 1 }, () => {});
    await (await pawl.acquire('left', { ttlMs: Math.max(3000, pawl.guarantees.minTtlMs) })).export();
    const db = await reader();
    expect(await succeeds('ls', '--db', db)).toMatch(new RegExp(`\nheld +${token} `));
    expect(await succeeds('jobs', '--db', db)).toMatch(/nightly +waiting +succeeded/);
    expect(await succeeds('top', '--once', '--db', db)).toContain(String(token));
    await expect.poll(() => succeeds('inspect', 'left', '--db', db), { interval: 500 }).toContain('free');
  });

  it.skipIf(kind === 'etcd' || kind === 'ZooKeeper')(
    'S1: pawl engines warns of tokens that are ahead of the clock',
    async () => {
      const { address } = await newPlace();
      const findings = async (aheadMs: number) => {
        await succeeds('token-floor', '--at-least', String(tokenAt(Date.now() + aheadMs)), '--db', address);
        await using pawl = await connect(address);
        await pawl.withLock('x', () => {});
        const { findings } = JSON.parse(await succeeds('engines', '--db', address, '--json'));
        return findings.filter(({ setting }) => setting.startsWith('tokens'));
      };
      expect(await findings(21_000)).toEqual([]);
      expect(await findings(30 * 86_400_000)).toEqual([
        {
          setting: 'tokens 30 days ahead of the clock',
          warning: expect.stringContaining('restoring a backup repeats tokens'),
        },
      ]);
    },
  );

  it('S1, J1: pawl move preserves token order and finished ticks, into and out of this store (docs/operations.md)', async () => {
    const [{ address }, first, last] = [await newPlace(), bench.path('first.db'), bench.path('last.db')];
    const use = async (store: string, tick: number) => {
      await using pawl = await connect(store);
      const ran = [];
      for (const job of ['a', 'b/ü']) ran.push((await pawl.oncePer(job, { exactly: tick }, () => {})).ran);
      return { ran, token: await pawl.withLock('x', ({ token }) => token) };
    };
    await succeeds('token-floor', '--at-least', String(AHEAD), '--db', first);
    const before = await use(first, 5);
    await succeeds('move', '--from', first, '--to', address);
    expect(await succeeds('jobs', '--db', address)).toMatch(/b\/ü +waiting +succeeded/);
    expect((await use(address, 5)).ran).toEqual([false, false]);
    const there = await use(address, 6);
    expect([there.ran, there.token > before.token]).toEqual([[true, true], true]);
    await succeeds('move', '--from', address, '--to', last);
    const after = await use(last, 6);
    expect([after.ran, after.token > there.token]).toEqual([[false, false], true]);
  });

  it.runIf(kind in ONCE || kind === 'Redis')(
    'a single token-floor --from makes every resource writable again when the fence is ahead of the store (docs/operations.md, docs/troubleshooting.md)',
    async () => {
      const { address, db } = await newPlace();
      const write = (pawl, name) => pawl.transaction(name, db, () => []);
      expect(await bench.run('token-floor', '--from', address)).toMatchObject({ code: 69 });
      await succeeds('token-floor', '--at-least', String(AHEAD), '--db', bench.path('production.db'));
      await using production = await connect(bench.path('production.db'));
      await write(production, 'a');
      await succeeds(
        'token-floor',
        '--at-least',
        String(AHEAD + 10n ** 12n),
        '--db',
        bench.path('production.db'),
      );
      await write(production, 'b');

      await using staging = await connect(address);
      await expect(write(staging, 'a')).rejects.toThrow(
        /behind the fence.*pawl token-floor --db STORE --from/,
      );
      expect(await succeeds('inspect', 'a', '--db', address)).toMatch(
        /behind a fence.*rejected.*\n.*token-floor/,
      );
      await succeeds('token-floor', '--db', address, '--from', address);
      for (const name of ['a', 'b']) await write(staging, name);
      expect(await succeeds('inspect', 'a', '--db', address)).not.toContain('behind');
    },
  );

  it.runIf(kind === 'Redis')(
    'token-floor --from reads only the fence under the keyPrefix of the URL',
    async () => {
      const { address, db } = await newPlace();
      await db.mset(
        'app[1]:pawl-fence:{x}',
        AHEAD,
        'pawl-fence:{x}',
        2n * AHEAD,
        'app[1]:pawl-fenced',
        3n * AHEAD,
      );
      const result = await succeeds('token-floor', '--from', `${address}?keyPrefix=app[1]:`, '--json');
      expect(JSON.parse(result).above).toBe(String(AHEAD));
    },
  );

  describe.runIf(kind in ONCE)('as the application database', () => {
    const pay = (db) => once(ONCE[kind](db), 'payment', () => Math.random(), { onCrash: 'refuse' });

    async function expectToWork(place) {
      const { address, db } = (await place.user?.()) ?? place;
      await using pawl = await connect(address);
      await pawl.transaction('x', db, () => {});
      expect(await pay(db)).toBe(await pay(db));
      expect(await bench.run('migrate', '--db', address)).toMatchObject({ code: 0, stderr: '' });
    }

    it("pawl migrate sets up locks, fence and once for a user who can't create tables (docs/operations.md)", async () => {
      const place = await newPlace();
      expect(await succeeds('migrate', '--db', place.address)).toContain('locks, fence, once');
      await expectToWork(place);
    });

    it.runIf(kind in UNINSTALL)(
      'pawl migrate --sql prints an idempotent script that sets up locks, fence and once',
      async () => {
        const place = await newPlace();
        const script = await succeeds('migrate', '--sql', '--db', place.address);
        expect(await place.contents()).toEqual([]);
        await place.run(script);
        await place.run(script);
        await expectToWork(place);
      },
    );

    it.runIf(kind in UNINSTALL)(
      'pawl migrate grants no privileges itself, but prints sufficient GRANT statements',
      async () => {
        const place = await newPlace();
        const [name, { address, db }] = await place.withoutRights();
        if (kind === 'Postgres')
          await place.run('ALTER DEFAULT PRIVILEGES REVOKE EXECUTE ON ROUTINES FROM PUBLIC');
        const grants = (await succeeds('migrate', '--db', place.address)).match(/^GRANT .*/gm).join('\n');
        await expect(pay(db)).rejects.toThrow(/may not|denied/);
        await place.run(grants.replaceAll(' TO app;', ` TO ${name};`));
        if (kind === 'Postgres') await place.run('DROP VIEW pawl_once').then(() => pay(place.db));
        await expectToWork({ address, db });
      },
    );

    it.runIf(kind === 'Postgres')(
      'the script of migrate --sql is one statement, can be rolled back, and restores the settings it changes',
      async () => {
        const place = await newPlace();
        const script = await succeeds('migrate', '--sql', '--db', place.address);
        // Knex and Sequelize would take a question mark for a parameter.
        expect(script).not.toContain('?');
        const client = await place.db.connect();
        try {
          await client.query('BEGIN');
          await client.query({ name: 'prepared', text: script });
          expect((await client.query('SHOW check_function_bodies')).rows).toEqual([
            { check_function_bodies: 'on' },
          ]);
          await client.query('ROLLBACK');
        } finally {
          client.release();
        }
        expect(await place.contents()).toEqual([]);
      },
    );

    it.runIf(kind in UNINSTALL)('the statements that uninstall Pawl leave nothing', async () => {
      const place = await newPlace();
      await succeeds('migrate', '--db', place.address);
      await expectToWork(place);
      await place.run(UNINSTALL[kind]);
      expect(await place.contents()).toEqual([]);
    });

    it.runIf(kind === 'Postgres')(
      'U1: pawl migrate succeeds with a warning if its user can create the lock tables but not the others',
      async () => {
        const place = await newPlace();
        const { address } = await place.user();
        await place.run(`CREATE SCHEMA pawl AUTHORIZATION ${new URL(address).username}`);
        const { code, stdout, stderr } = await bench.run('migrate', '--db', address, '--json');
        expect([code, JSON.parse(stdout)]).toEqual([
          0,
          { engine: 'postgres', ready: true, fence: false, once: false },
        ]);
        expect(stderr).toMatch(/not allowed to create the tables for "fence".*\n.*"once"/);
      },
    );

    it.runIf(kind !== 'MongoDB')(
      'pawl fence report creates nothing, and needs no write privileges',
      async () => {
        const { address, contents, reader = async () => address } = await newPlace();
        await succeeds('fence', 'report', '--db', address);
        expect(await contents()).toEqual([]);
        await succeeds('migrate', '--db', address);
        await succeeds('fence', 'report', '--db', await reader());
      },
    );

    it('pawl fence clean deletes the old records of once (docs/operations.md)', async () => {
      const { address, db } = await newPlace();
      const clean = async (age: string) => {
        const args = ['fence', 'clean', '--db', address, '--once-older-than', age, '--json'];
        return JSON.parse((await bench.runWith({ PAWL_DB: undefined }, ...args)).stdout);
      };
      const first = await pay(db);
      expect([await clean('1h'), await pay(db)]).toEqual([{ onceRemoved: 0 }, first]);
      await expect.poll(() => clean('1ms')).toEqual({ onceRemoved: 1 });
      expect(await pay(db)).not.toBe(first);
    });
  });
});
