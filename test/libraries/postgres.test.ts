import { postgres } from './databases/postgres.ts';
import { runCells } from './run-cells.ts';

runCells('Postgres', postgres);
