import { once, postgresOnceStore } from 'pawl/fences/once';
import { bunSql } from './clients/bun.ts';

/* Bun runs this program for `once-failovers.test.ts`. It asks that test to begin the outage, and later to end it. */

const { url, control } = JSON.parse(process.argv[2]);
const { db, close } = await bunSql({ url });
const store = postgresOnceStore(db);
const charge = () => fetch(`${control}/begin`).then(() => 'paid');
await once(store, 'order', charge, { onCrash: 'refuse', onUnrecorded: () => fetch(`${control}/end`) });
console.log(await once(store, 'order', () => 'paid again', { onCrash: 'refuse' }));
await close();
