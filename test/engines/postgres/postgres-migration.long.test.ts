import { Socket } from 'node:net';
import fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { mustCommit } from '../../../src/testing/conformance/subject.ts';
import { release } from '../../releases/release.ts';
import { SEED } from '../../support/seed.ts';
import { havePostgres, PostgresServer } from '../../support/servers/postgres-server.ts';
import { PostgresFixture, put } from './postgres-fixture.ts';

const KILLS = 50;
const SESSIONS = 20;

describe.skipIf(!havePostgres())('a migration in Postgres', () => {
  const server = new PostgresServer();
  const postgres = new PostgresFixture(server);
  beforeAll(() => server.start(), 60_000);
  afterAll(() => postgres.stop().finally(() => server.stop()));

  it(`U2: loses nothing if it is killed at a random step, ${KILLS} times`, async () => {
    const admin = postgres.connect();
    // The migration stops after its n-th DDL command, which is inside its transaction, until the test has killed it.
    await admin.query(`CREATE SEQUENCE commands; CREATE TABLE stop (at bigint); INSERT INTO stop VALUES (0);
      CREATE FUNCTION pause() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN
        IF nextval('commands') = (SELECT at FROM stop) THEN PERFORM pg_advisory_xact_lock(1); END IF;
      END $$;
      CREATE EVENT TRIGGER pause ON ddl_command_end EXECUTE FUNCTION pause()`);
    const commands = async () =>
      Number((await admin.query('SELECT last_value FROM commands')).rows[0].last_value);
    const first = await release('0.1.0', '4c317ed').load('pawl/engines/postgres');
    const ids = Array.from({ length: SESSIONS }, (_, i) => `s${i}`);
    const write = (old, key) =>
      old.commit([{ guards: [], alive: ids, puts: [{ key, value: key }], deletes: [], wakes: [] }]);
    const oldStore = async (schema) => {
      const old = await first.postgresEngine({ pool: admin, schema });
      for (const id of ids) await old.openSession(id, 600_000);
      for (const key of ['lock/a', 'wait/a/1', 'req/s1/1', 'broken/b']) await write(old, key);
      return old;
    };
    const migrate = (schema, pool = admin) => postgres.newStore(schema).open(undefined, pool);

    await (await oldStore('counted')).close();
    const before = await commands();
    await (await migrate('counted')).close();
    const steps = (await commands()) - before;
    expect(steps).toBeGreaterThan(15);

    const kill = fc.tuple(fc.integer({ min: 1, max: steps }), fc.constantFrom('client', 'backend'));
    for (const [round, [step, victim]] of fc
      .sample(kill, { seed: SEED, numRuns: KILLS, unbiased: true })
      .entries()) {
      const schema = `killed_${round}`;
      const old = await oldStore(schema);
      const brake = await admin.connect();
      await brake.query('SELECT pg_advisory_lock(1)');
      await admin.query('UPDATE stop SET at = $1', [(await commands()) + step]);
      const sockets: Socket[] = [];
      const stream = () => sockets[sockets.push(new Socket()) - 1];
      const outcome = migrate(schema, postgres.connect({ stream })).catch((error) => error);
      const stopped = async () => (await admin.query(`SELECT pid FROM pg_locks WHERE NOT granted`)).rows;
      await expect.poll(stopped, { timeout: 20_000, interval: 10 }).toHaveLength(1);
      // Postgres sees the same as if the client's process was killed.
      if (victim === 'client') for (const socket of sockets) socket.destroy();
      else await admin.query('SELECT pg_terminate_backend($1)', [(await stopped())[0].pid]);
      expect(await outcome).toMatchObject({ code: 'PAWL_ENGINE_UNAVAILABLE' });
      await brake.query('SELECT pg_advisory_unlock(1)');
      brake.release();

      expect(await write(old, 'lock/c')).toEqual([{ kind: 'committed', version: 5n }]);
      const entries = await old.list('', 10);
      expect(entries).toHaveLength(5);
      await old.close();
      const engine = await migrate(schema);
      expect(await engine.list('', 10)).toEqual(entries);
      expect(await engine.keepAlive(ids)).toEqual(new Set(ids));
      expect(await mustCommit(engine, put('lock/d'))).toBeGreaterThan(5n);
      await engine.close();
    }
  }, 300_000);
});
