import { connect } from 'pawl';

const pawl = await connect();
const syncPrices = () => console.log('once an hour'); // prints: once an hour
await pawl.oncePer('hourly-sync', { everyMs: 3_600_000 }, syncPrices, {
  waitMs: 60_000,
  maxHoldMs: 600_000,
  overdueAfterMs: 7_200_000,
});
await pawl.close();
