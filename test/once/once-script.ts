/** A script that never closes its store. Its operation waits for something that doesn't keep the process running. */
import { setTimeout as sleep } from 'node:timers/promises';
import { once, onceStore } from '../../src/once/index.ts';

const [url, table] = process.argv.slice(2);
const send = () => sleep(2500, 'sent', { ref: false });
await once(onceStore(url, { table }), 'k', send, { onCrash: 'refuse' });
