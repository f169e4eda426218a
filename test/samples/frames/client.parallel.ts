import { connect } from 'pawl';
import { memoryEngine } from 'pawl/engines/memory';

const pawl = await connect(memoryEngine());
const upload = async (file: string, _options: { timeoutMs: number }) => file.toUpperCase();

// sample: function uploadAll

console.log((await uploadAll(['a', 'b'])).join()); // prints: A,B
await pawl.close();
