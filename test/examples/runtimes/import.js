/* Imports every entry point, and records Pawl's calls to clocks, timers, random generators and system information. */
import crypto from 'node:crypto';
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import os from 'node:os';

const { exports } = JSON.parse(fs.readFileSync('node_modules/pawl/package.json', 'utf8'));
const calls = [];
const WATCHED = [
  [crypto, 'randomBytes', 'randomUUID', 'randomInt'],
  [globalThis.crypto, 'getRandomValues', 'randomUUID'],
  [Math, 'random'],
  [fs, 'readFileSync', 'existsSync', 'statSync', 'openSync'],
  [os, 'hostname', 'uptime', 'tmpdir', 'homedir', 'userInfo'],
  [process, 'on', 'once', 'cwd', 'emitWarning'],
  [globalThis, 'setTimeout', 'setInterval', 'setImmediate', 'fetch'],
  [Date, 'now'],
  [performance, 'now'],
];
for (const [owner, ...names] of WATCHED) {
  for (const name of names) {
    const original = owner[name];
    owner[name] = (...args) => {
      const caller = new Error().stack.split('\n')[2];
      if (caller.includes('node_modules/pawl/')) calls.push(`${name} ${caller.trim()}`);
      return original.apply(owner, args);
    };
  }
}
syncBuiltinESMExports();

for (const path of Object.keys(exports)) await import(`pawl${path.slice(1)}`);
const atImport = calls.splice(0);

const pawl = await (await import('pawl')).connect((await import('pawl/engines/memory')).memoryEngine());
await pawl.withLock('x', () => {});
await pawl.close();
console.log(JSON.stringify({ atImport, seesCalls: calls.length > 0 }));
