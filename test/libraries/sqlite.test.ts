import { sqlite } from './databases/sqlite.ts';
import { runCells } from './run-cells.ts';

runCells('SQLite', sqlite);
