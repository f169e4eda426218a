import { connect } from 'pawl';
import { MemoryFaults, memoryEngine, SimulatedClock } from 'pawl/testing';

const clock = new SimulatedClock();
const faults = new MemoryFaults();
const pawl = await connect(memoryEngine({ clock, faults }), { clock });
const lease = await pawl.acquire('x', { ttlMs: 1000 });
faults.unreachable = true;
await clock.advance(501);
console.log(lease.state); // prints: atRisk
await clock.advance(500);
console.log(lease.state); // prints: lost
faults.unreachable = false;
await pawl.close();
