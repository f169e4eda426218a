import { newMariadb, newMysql } from './databases/mysql.ts';
import { runCells } from './run-cells.ts';

runCells('MySQL', newMysql());
runCells('MariaDB', newMariadb());
