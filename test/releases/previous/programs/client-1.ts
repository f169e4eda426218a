import { connect } from 'pawl';
import { memoryEngine } from 'pawl/engines/memory';

const pawl = await connect(memoryEngine());
const upload = async (file: string, _options: { timeoutMs: number }) => file.toUpperCase();

function uploadAll(files: string[]) {
  return pawl.withLock('uploads', () => {
    return files.map(async (file) => upload(file, { timeoutMs: 20_000 }));
  });
}

console.log((await uploadAll(['a', 'b'])).join()); // prints: A,B
await pawl.close();
