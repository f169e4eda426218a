import { mariadb, mysql } from './databases/mysql.ts';
import { runCells } from './run-cells.ts';

runCells('MySQL', mysql);
runCells('MariaDB', mariadb);
