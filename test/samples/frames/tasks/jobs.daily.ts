import { connect, type Lease } from 'pawl';

const pawl = await connect();
const sendReport = (lease: Lease) => console.log('report', lease.token, Date.now());
const reindex = () => {};

// sample: timezone: 'Europe/Berlin'
// sample: maxLateMs
