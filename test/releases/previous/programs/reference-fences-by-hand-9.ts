import { fileFence } from 'pawl/fences/files';
const lease = { token: 7n };


const fence = fileFence('counter.txt');
await fence.write(lease, (old) => `${Number(old ?? 0) + 1}`);

console.log(await fence.highest()); // prints: 7n
