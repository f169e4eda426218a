import { connect } from '../../src/client/connect.ts';

/** A program that connects to the server `argv[2]`, and then closes its client. */

const pawl = await connect(process.argv[2] ?? '');
await pawl.close();
process.stdout.write('closed');
