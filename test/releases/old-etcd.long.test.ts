import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { EtcdServer, haveEtcd, newPrefix } from '../support/servers/etcd-server.ts';
import { clientOf, LONG } from './old-clients.ts';
import { release } from './release.ts';

describe.skipIf(!haveEtcd())(
  'migrating an etcd prefix whose leading or trailing slash 0.1.0 (4c317ed) did not strip',
  () => {
    const server = new EtcdServer();
    beforeAll(() => server.start(), 60_000);
    afterAll(() => server.stop());
    const store =
      (prefix = `/${newPrefix()}/`) =>
      (release) =>
        clientOf(release, 'etcd', { endpoints: server.endpoints, prefix });

    it.each(['/%/', '%/', '/%'])(
      'S1, S2: %s keeps its locks, waiters and tokens, and the old release can no longer grant locks',
      async (form) => {
        const client = store(form.replace('%', newPrefix()));
        const old = await client(release('0.1.0', '4c317ed'));
        await old.engine.raiseVersion(2n ** 60n);
        const leases = await Promise.all(
          Array.from({ length: 200 }, (_, i) => old.pawl.acquire(`held-${i}`, LONG)),
        );
        old.pawl.acquire('held-0', LONG).catch(() => {});
        await expect.poll(async () => (await old.pawl.inspect('held-0')).waiting).toBe(1);
        const exported = await (await old.pawl.acquire('exported', LONG)).export();
        const last = await old.pawl.acquire('released');
        await last.release();

        const clients = [
          ...(await Promise.all([client('today'), client('today')])),
          await client(release('0.1.0', 'e9f8702')),
        ];
        for (const [i, { pawl }] of clients.entries()) {
          expect(await pawl.inspect('held-0')).toMatchObject({
            holders: [{ token: leases[0].token }],
            waiters: [{}],
          });
          expect(await pawl.tryAcquire('held-199')).toBeNull();
          expect((await pawl.acquire(`new-${i}`)).token).toBeGreaterThan(last.token);
        }
        expect((await clients[0].pawl.resume(exported)).token).toBeGreaterThan(last.token);
        await expect(old.pawl.tryAcquire('new-0', LONG)).rejects.toMatchObject({
          code: 'PAWL_STORE_CORRUPT',
        });
        await expect(client(release('0.1.0', '4c317ed'))).rejects.toMatchObject({
          code: 'PAWL_STORE_VERSION',
        });
      },
    );

    it('S1, S2: merges the locks under both forms of the prefix, and continues above the higher tokens', async () => {
      const client = store();
      const [old, previous] = [
        await client(release('0.1.0', '4c317ed')),
        await client(release('0.1.0', 'e9f8702')),
      ];
      await old.engine.raiseVersion(1_000_000n);
      await previous.engine.raiseVersion(2_000_000n);
      await old.pawl.acquire('of 4c317ed', LONG);
      const lease = await previous.pawl.acquire('of e9f8702');
      const { pawl } = await client('today');
      expect(await pawl.tryAcquire('of 4c317ed')).toBeNull();
      expect(await previous.pawl.tryAcquire('of 4c317ed')).toBeNull();
      const next = pawl.acquire('of e9f8702');
      await lease.release();
      expect((await next).token).toBeGreaterThan(lease.token);
    });

    it('S2: fails without changing anything while the same lock is held under both forms of the prefix', async () => {
      const client = store();
      const [old, previous] = [
        await client(release('0.1.0', '4c317ed')),
        await client(release('0.1.0', 'e9f8702')),
      ];
      await old.pawl.acquire('a', LONG);
      const { token } = await previous.pawl.acquire('a', LONG);
      await expect(client('today')).rejects.toThrow(/"lock\/a" is in use in both places/);
      expect(await old.pawl.tryAcquire('b', LONG)).not.toBeNull();

      const sessions = (await old.engine.list('req/', 10)).map(({ key }) => key.split('/')[1]);
      await old.engine.close();
      for (const session of sessions) await previous.engine.endSession(session);
      expect((await (await client('today')).pawl.inspect('a')).holders).toMatchObject([{ token }]);
    });

    it('fails while there are too many locks for one transaction, and succeeds once they are released', async () => {
      const client = store();
      const old = await client(release('0.1.0', '4c317ed'));
      // On a busy machine, 4c317ed cannot handle all locks at once within its time limits.
      const batches = [];
      for (let from = 0; from < 2000; from += 100) {
        const names = Array.from({ length: 100 }, (_, i) => `held-${from + i}`);
        batches.push(await Promise.all(names.map((name) => old.pawl.acquire(name, LONG))));
      }
      await expect(client('today')).rejects.toThrow(/too many for one transaction/);
      for (const leases of batches) await Promise.all(leases.map((lease) => lease.release()));
      await old.pawl.close();
      expect(await (await client('today')).pawl.tryAcquire('held-0')).not.toBeNull();
    });

    it('S2: prevents the old release from creating a second store under the unstripped prefix', async () => {
      const client = store();
      await client('today');
      await expect(client(release('0.1.0', '4c317ed'))).rejects.toMatchObject({ code: 'PAWL_STORE_VERSION' });
    });
  },
);
