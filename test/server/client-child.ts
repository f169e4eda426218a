import { connect } from '../../src/client/connect.ts';

/** A client that acquires a lock on the server `argv[2]`, then does nothing. */

const pawl = await connect(process.argv[2] ?? '');
const lease = await pawl.acquire('x');
process.stdout.write(String(lease.token));
