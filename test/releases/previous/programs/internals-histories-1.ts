import { connect } from 'pawl';
import { memoryEngine } from 'pawl/testing';
import { checkLinearizable, type Operation } from 'pawl/testing';

const pawl = await connect(memoryEngine());


const history: Operation[] = [];
const since = (calledAtMs: number) => ({ calledAtMs, returnedAtMs: performance.now() });

async function lockAndRelease(client: string) {
  const who = { lock: 'deploy', session: client, client };

  let start = performance.now();
  const lease = await pawl.acquire('deploy');
  const { token } = lease;
  history.push({ kind: 'acquire', ...who, reply: token, ...since(start) });

  start = performance.now();
  await lease.release();
  history.push({ kind: 'release', ...who, token, reply: 'released', ...since(start) });
}

await Promise.all(['a', 'b', 'c'].map(lockAndRelease));
for (const { message } of checkLinearizable(history)) throw new Error(message);

await pawl.close();
