import { Redis } from 'ioredis';
import { redisFence } from 'pawl/fences/redis';
import { RedisCluster } from '../../engines/redis-cluster.ts';
import { RedisSentinel } from '../../engines/redis-sentinel.ts';
import { haveRedis, RedisServer } from '../../engines/redis-server.ts';
import { KEY } from '../clients/redis.ts';
import { type Deployment, HOST, newName } from './database.ts';

/** As docs/fences-by-hand.md lists them. */
const RIGHTS = ['~pawl-fence*', '+eval', '+evalsha', '+get', '+set'];
const IN_CLUSTER = ['+command', '+exists'];
/** What the work and the clients themselves need. */
const OWN_RIGHTS = [`~${KEY}`, '+@connection', '+info', '+role', '+cluster|slots', '+cluster|info'];

/** Redis is cheap, and a cluster has only one database. So each cell gets servers of its own. */
export function redisDeployment(topology: 'single' | 'cluster' | 'sentinel'): Deployment {
  const servers = [];
  const keep = (server) => servers[servers.push(server) - 1];
  return {
    have: haveRedis,
    start: async () => {},
    stop: () => Promise.all(servers.map((server) => server.stop())),
    async reserve() {
      if (topology === 'cluster') {
        const cluster = keep(new RedisCluster());
        await cluster.start();
        // Clients enter at the node that does not have the data.
        return () => open(topology, cluster.port, cluster.servers[1].port);
      }
      const node = keep(new RedisServer());
      await node.start();
      const entry = topology === 'sentinel' ? keep(new RedisSentinel()) : node;
      if (entry !== node) await entry.start(node.port);
      return () => open(topology, node.port, entry.port);
    },
  };
}

async function open(topology: string, nodePort: number, entryPort: number) {
  const admin = new Redis(nodePort, HOST);
  await admin.flushall();
  await admin.call('SCRIPT', 'FLUSH');
  const restrict = async () => {
    const name = newName();
    for (const port of topology === 'cluster' ? [nodePort, entryPort] : [nodePort]) {
      const client = new Redis(port, HOST);
      await client.call(
        'ACL',
        'SETUSER',
        name,
        'on',
        `>${name}`,
        ...RIGHTS,
        ...(topology === 'cluster' ? IN_CLUSTER : []),
        ...OWN_RIGHTS,
      );
      client.disconnect();
    }
    return { username: name, password: name };
  };
  return {
    server: { host: HOST, port: nodePort },
    address: async ({ proxyPort = nodePort, restricted = false } = {}) => ({
      dialect: 'redis',
      topology,
      nodePort,
      entryPort,
      port: proxyPort,
      account: restricted ? await restrict() : {},
    }),
    value: async () => Number(await admin.get(KEY)),
    raise: (resource, token) => redisFence(admin).raise(resource, token),
    forget: (below) => redisFence(admin).forget(below),
    stop: async () => admin.disconnect(),
  };
}
