import { inspect } from 'node:util';
import { TABLE } from './table.ts';

/* Runs the cells of Bun's libraries on one database, and prints their outcomes. A process for each cell would take minutes. */

const { database, ports } = JSON.parse(process.argv[2]);
const cells = TABLE.filter((cell) => cell.isInBun && cell.database === database);
const outcomes = cells.map(async ({ title, run }) => [title, await run(ports).then(() => 'passed', inspect)]);
await Bun.write(Bun.stdout, JSON.stringify(Object.fromEntries(await Promise.all(outcomes))));
process.exit(0);
