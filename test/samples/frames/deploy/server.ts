// sample: createPawl(

await pawl.withLock('deploy:web', (lease) => console.log(`token ${lease.token}`));
await pawl.close();
