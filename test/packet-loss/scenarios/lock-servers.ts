import assert from 'node:assert/strict';
import { connect, createPawl } from 'pawl';
import { memoryEngine } from 'pawl/engines/memory';
import { serve } from 'pawl/server';
import { eventually } from '../eventually.ts';
import type { Scene } from '../namespace.ts';

/** New clients get a list in which two healthy servers come after `silentCount` silent ones. */
export default async function lockServers(
  { network }: Scene,
  { silentCount }: { silentCount: number },
): Promise<void> {
  const engine = memoryEngine();
  const servers = await Promise.all(
    Array.from({ length: silentCount + 2 }, () => serve({ engine, port: 0 })),
  );
  const urls = servers.map(({ url }) => url);
  const ports = urls.map((url) => Number(new URL(url).port));
  network.silence(...ports.slice(0, silentCount));

  const unavailable = { code: 'PAWL_ENGINE_UNAVAILABLE' };
  const [patient, impatient] = [createPawl(urls), createPawl(urls)];
  const [connected] = await Promise.all([
    connect(urls),
    patient.withLock('patient', () => {}),
    // If this call waited for the connection, it would get its lock.
    assert.rejects(impatient.acquire('impatient', { waitMs: 500 }), unavailable),
    assert.rejects(connect(urls.slice(0, silentCount)), unavailable),
  ]);

  // The client can still fail over to the servers that it has skipped.
  network.heal();
  await Promise.all(servers.slice(silentCount).map((server) => server.close()));
  await eventually(() => connected.withLock('later', () => {}));

  await Promise.all([connected, patient, impatient].map((pawl) => pawl.close()));
  await eventually(() => assert.deepEqual(network.connections(), []));
}
