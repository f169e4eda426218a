import { setTimeout as sleep } from 'node:timers/promises';
import type { Lease } from 'pawl';

async function work(what: string) {
  logger.info(`${what} begins`);
  await sleep(200);
  logger.info(`${what} ends`);
}
const debit = (_lease: Lease, id: string) => work(`debit ${id}`);
const sendReport = (tick: Date) => work(`report ${tick.getTime()}`);
const publishNextBatch = (_lease: Lease) => work('batch');

// sample: const pool
// sample: Fastify(
