import { connect } from 'pawl';

const pawl = await connect();
const sync = () => console.log('once an hour');
await pawl.oncePer('hourly-sync', { everyMs: 3_600_000 }, sync, { overdueAfterMs: 2 * 3_600_000 });
for await (const { name, lastRun, overdue } of pawl.jobs()) console.log(name, lastRun?.outcome, overdue);
await pawl.close();
