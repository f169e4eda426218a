const endpoints = String(process.env.ETCD_ENDPOINTS).split(',');
const caFile = String(process.env.ETCD_CA);
const certFile = String(process.env.ETCD_CERT);
const keyFile = String(process.env.ETCD_KEY);

// sample: etcdEngine(

await pawl.withLock('invoice:42', (lease) => console.log(`token ${lease.token}`));
await pawl.close();
