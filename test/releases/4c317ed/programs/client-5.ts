import { open } from 'pawl';
import { memoryEngine } from 'pawl/engines/memory';

const pawl = open(memoryEngine());
pawl.on('lost', ({ name, error }) => console.log(name, error.message));
const lease = await pawl.acquire('stuck');
const [holder] = (await pawl.inspect('stuck')).holders;
if (holder) await pawl.breakLock('stuck', { token: holder.token, reason: 'the job hangs' });
for await (const state of pawl.watch('stuck')) {
  console.log(state.holders.length, state.lastBreak?.reason);
  break;
}
for await (const { name } of pawl.list('')) console.log(name);
console.log(lease.state);
await pawl.close();
