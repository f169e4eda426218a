import { connect } from 'pawl';

const pawl = await connect(process.env.PAWL_SERVER ?? 'http://127.0.0.1:7295');
await pawl.withLock('invoice:42', (lease) => console.log(`token ${lease.token}`));
await pawl.close();
