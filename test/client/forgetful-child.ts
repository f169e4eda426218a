import { Redis } from 'ioredis';
import { Pool } from 'pg';
import { createClient } from 'redis';
import { connect } from '../../src/index.ts';

/*
 * A program that never closes its Pawl client. It acquires a lock in the store `argv[2]`. `argv[3]` names a kind of database
 * client. The program makes such a client, passes it to Pawl, and closes it itself.
 */

const [address = '', own, name = 'x'] = process.argv.slice(2);

const made = {
  pg: () => {
    const pool = new Pool({ connectionString: address });
    return { where: pool, end: () => pool.end() };
  },
  ioredis: () => {
    const client = new Redis(address);
    return { where: client, end: () => client.quit() };
  },
  redis: async () => {
    const client = await createClient({ url: address }).connect();
    return { where: client, end: () => client.close() };
  },
  none: () => ({ where: address, end: () => undefined }),
}[own ?? 'none'];
const { where, end } = (await made?.()) ?? { where: address, end: () => undefined };

const pawl = await connect(where);
process.stdout.write('waits\n');
const lease = await pawl.acquire(name);
await pawl.withLock('other', () => pawl.inspect(name));
process.stdout.write(`${lease.token}\n`);
await end();
process.stdout.write('ended\n');
