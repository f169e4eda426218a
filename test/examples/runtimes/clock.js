/*
 * Opens the SQLite store at the first argument as if on the platform of the second. When a file with the name of the third
 * appears, tries to take a lock, and keeps it.
 */
import { existsSync } from 'node:fs';
import { connect } from 'pawl';

const [path, platform, signal] = process.argv.slice(2);
await import('node:sqlite');
Object.defineProperty(process, 'platform', { value: platform });
const pawl = await connect(path);
console.log('connected');
while (!existsSync(signal)) await new Promise((resolve) => setTimeout(resolve, 20));
console.log((await pawl.tryAcquire('x', { ttlMs: 5000 })) ? 'tried: granted' : 'tried: refused');
setInterval(() => {}, 1000);
