import { memoryOnceStore, once } from 'pawl/fences/once';

const store = memoryOnceStore();
const charge = (id: string) => once(store, 'charge-order-1', () => id, { onCrash: 'refuse' });
console.log(await charge('ch_1'), await charge('ch_2')); // prints: ch_1 ch_1
