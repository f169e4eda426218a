import { redisDeployment } from './databases/redis.ts';
import { runCells } from './run-cells.ts';

runCells('Redis', redisDeployment('single'));
runCells('Redis Cluster', redisDeployment('cluster'));
runCells('Redis Sentinel', redisDeployment('sentinel'));
