import { mongodbDeployment, mongodbSingle } from './databases/mongodb.ts';
import { runCells } from './run-cells.ts';

runCells('MongoDB', mongodbDeployment());
runCells('MongoDB, single server', mongodbSingle);
