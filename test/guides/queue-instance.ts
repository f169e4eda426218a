/** The parts of a worker that the guide to queues leaves out. Every frame in queue-workers.ts gets them. */

import { createServer } from 'node:http';
import { json } from 'node:stream/consumers';
import { onceStore } from 'pawl/fences/once';
import { openPool, outside } from './instance.ts';

export const pool = openPool();
export const store = onceStore(process.env.DATABASE_URL);
export const connection = { host: '127.0.0.1', port: Number(process.env.REDIS_PORT) };
export const sendReceipt = (_payment: unknown, key: string) => outside(key);

// The first job calls `once` right after its transaction has committed.
if (process.env.PAUSE_AFTER_COMMIT) {
  const { begin } = store;
  store.begin = (...args) => {
    store.begin = begin;
    process.kill(process.pid, 'SIGSTOP');
    return begin(...args);
  };
}

/** Lets the test call these functions. The server doesn't keep the process running. */
export function serve(functions: Record<string, (argument: unknown) => unknown>): void {
  for (const signal of ['SIGTERM', 'SIGINT']) process.once(signal, () => console.log('stopping'));
  const server = createServer(async (request, response) => {
    const { argument } = await json(request);
    const result = await functions[request.url.slice(1)](argument);
    response.writeHead(200, { 'content-type': 'application/json' }).end(JSON.stringify(result ?? null));
  });
  server.listen(Number(process.env.PORT), '127.0.0.1').unref();
}

/** What the test can do with one of BullMQ's queues. */
export function bullmqFunctions(queue) {
  return {
    async add(payments) {
      const jobs = await queue.addBulk(payments.map((data) => ({ name: 'payment', data })));
      return jobs.map(({ id }) => id);
    },
    async counts() {
      const { waiting, active, delayed, failed } = await queue.getJobCounts();
      return { open: waiting + active + delayed, active, failed };
    },
    /** The errors of all attempts that have failed. */
    errors: async () => (await queue.getJobs()).flatMap(({ stacktrace }) => stacktrace ?? []),
  };
}
