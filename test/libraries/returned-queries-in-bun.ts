/** Runs in Bun for `returned-queries.test.ts`. It replaces the invoice 1 with 2, and prints the error of a second try. */

import { SQL } from 'bun';
import { memoryEngine } from '../../src/engines/memory/index.ts';
import { connect } from '../../src/index.ts';

const sql = new SQL(process.argv[2]);
const pawl = await connect(memoryEngine());
await pawl.transaction('x', sql, (tx) => [tx`DELETE FROM invoice`, tx`INSERT INTO invoice VALUES (2, 0)`]);
const save = async (tx) => await tx`INSERT INTO invoice VALUES (3, 0)`;
await pawl.transaction('x', sql, (tx) => [tx`DELETE FROM invoice`, save(tx)]).catch(console.log);
await pawl.close();
await sql.close();
