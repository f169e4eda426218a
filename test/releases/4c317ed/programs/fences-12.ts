import { readFile } from 'node:fs/promises';
import { fileFence } from 'pawl/fences/files';

const fence = fileFence('counter.txt');
const lease = { token: 7n }; // a lease of any lock
await fence.raise(lease);
const count = Number(await readFile('counter.txt', 'utf8').catch(() => '0'));
await fence.write(lease, `${count + 1}`);
console.log(await fence.highest());
