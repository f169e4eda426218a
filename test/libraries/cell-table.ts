import { CELLS, type Cell, LACKS_OF_DATABASE } from './cells.ts';

/** What it means for a user that a library lacks a feature. */
const CONSEQUENCES = {
  asyncWork: "The transaction's callback must be synchronous",
  fenceCall:
    '`lease.fence` throws, because after a broken connection the driver would send the remaining statements outside the transaction',
  reconnection: 'You have to create a new client after its connection breaks',
};

/** The cells as two Markdown tables: the libraries that work with each database, and the exceptions. */
export function cellTables(): string[] {
  // A comma introduces a variant, as in "pg, oldest".
  const supported = CELLS.filter(({ library, lacks }) => !lacks.support && !library.includes(','));
  const libraries = [...Map.groupBy(supported, ({ database }) => database)].map(([database, cells]) => [
    database,
    cells.map(({ library }) => library).join(', '),
  ]);
  const found = CELLS.flatMap((cell) => exceptionsOf(cell).map((text) => ({ ...cell, text })));
  const exceptions = [...Map.groupBy(found, ({ database, text }) => database + text).values()].map(
    (cells) => [cells[0].database, cells.map(({ library }) => nameOf(library)).join(', '), cells[0].text],
  );
  return [
    table(['Database', 'Libraries'], libraries),
    table(['Database', 'Library', 'Exception'], exceptions),
  ];
}

/** Turns the label of a variant into a name that users know. */
function nameOf(library: string): string {
  return library.replace('postgres.js, oldest', 'postgres.js 3').replace(/, (.*)/, ' ($1)');
}

/** Leaves out what the database itself lacks, and nested transactions, which the library lacks without Pawl too. */
function exceptionsOf({ database, lacks }: Cell): string[] {
  if (lacks.support !== undefined) return [`Not supported: ${lacks.support}`];
  return Object.keys(lacks)
    .filter((feature) => feature !== 'savepoints' && !LACKS_OF_DATABASE[database]?.[feature])
    .map((feature) => CONSEQUENCES[feature] ?? `No \`${feature}\`: ${lacks[feature]}`);
}

function table(head: string[], rows: string[][]): string {
  return [head, head.map(() => '---'), ...rows].map((row) => `| ${row.join(' | ')} |`).join('\n');
}

if (import.meta.main) console.log(cellTables().join('\n\n'));
