import assert from 'node:assert/strict';
import { connect } from 'pawl';
import { MemoryFaults, memoryEngine, SimulatedClock } from 'pawl/testing';

const clock = new SimulatedClock();
const faults = new MemoryFaults();
const pawl = await connect(memoryEngine({ clock, faults }), { clock });

await pawl.withLock('report', { ttlMs: 1000 }, async (lease) => {
  faults.unreachable = true;
  await clock.advance(501); // Just over half of the TTL.
  assert.equal(lease.signal.aborted, true);
  faults.unreachable = false;
});
await pawl.close();
