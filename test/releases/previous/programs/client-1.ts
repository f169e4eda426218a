import { connect } from 'pawl';
import { memoryEngine } from 'pawl/engines/memory';

const pawl = await connect(memoryEngine());
const upload = async (file: string, _options: { timeoutMs: number }) => file.toUpperCase();

function uploadAll(files: string[]) {
  return pawl.withLock('uploads', async () => {
    const steps = files.map(async (file) => upload(file, { timeoutMs: 20_000 }));
    await Promise.allSettled(steps); // Waits for every step, but hides failures.
    return Promise.all(steps); // Throws if a step has failed.
  });
}

console.log((await uploadAll(['a', 'b'])).join()); // prints: A,B
await pawl.close();
