import { once, postgresOnceStore } from 'pawl/fences/once';
import { nestTransactional } from './clients/ambient.ts';
import { bunSql } from './clients/bun.ts';

/* Bun runs this program for `once-ambient.test.ts`. It prints how a call ends outside and inside a transaction. */

const app = await nestTransactional(await bunSql({ url: process.argv[2] }));
const store = postgresOnceStore(app.client);
const pay = (key: string) => once(store, key, () => 'paid', { onCrash: 'refuse' }).catch(({ code }) => code);
console.log(JSON.stringify({ outside: await pay('outside'), inside: await app.inside(() => pay('inside')) }));
await app.close();
