import { pglite } from './databases/pglite.ts';
import { runCells } from './run-cells.ts';

runCells('PGlite', pglite);
