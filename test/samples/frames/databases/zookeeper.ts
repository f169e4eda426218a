const servers = String(process.env.ZOOKEEPER);

// sample: zookeeperEngine(

await pawl.withLock('invoice:42', (lease) => console.log(`token ${lease.token}`));
await pawl.close();
