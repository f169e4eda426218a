/** The parts of an application that the guides leave out. Every frame in table.ts can call these functions. */
import { createServer } from 'node:http';
import { Redis } from 'ioredis';
import { createPawl } from 'pawl';
import { Pool } from 'pg';

const { DATABASE_URL, LOCKS_URL, OUTSIDE_URL, NAME, PORT } = process.env;

/** Calls the service that stands for a payment provider, a broker or a model. */
export async function outside(what: unknown, signal?: AbortSignal): Promise<void> {
  const response = await fetch(`${OUTSIDE_URL}/${NAME}/${process.pid}/${what}`, { signal });
  if (!response.ok) throw new Error('service failed');
}

export function openPool(): Pool {
  return new Pool({ connectionString: DATABASE_URL }).on('error', (error) => console.error(error.message));
}

/** Creates the clients, and shuts them down on SIGTERM or SIGINT as docs/deploy/service.md recommends. */
export function openClients() {
  const redis = DATABASE_URL.startsWith('redis') ? new Redis(DATABASE_URL).on('error', () => {}) : undefined;
  const pool = redis ? undefined : openPool();
  const pawl = createPawl(LOCKS_URL ?? redis ?? pool);
  const server = createServer();
  const stopping = new Promise((resolve) => process.on('SIGTERM', resolve).on('SIGINT', resolve));
  void stopping.then(async () => {
    await Promise.all([new Promise((resolve) => server.close(resolve)), pawl.close()]);
    await (redis?.quit() ?? pool.end());
    // The scheduler of a sample would keep the process running.
    process.emit('closed');
  });

  /** Calls `work` for each request, and responds with its result or the name of its error. */
  function serve(work: (instance: string) => Promise<unknown>): void {
    server.listen(Number(PORT), '127.0.0.1').on('request', async (_request, response) => {
      try {
        response.end(String((await work(NAME)) ?? 'ok'));
      } catch (error) {
        console.error(error);
        response.writeHead(500).end(typeof error.code === 'string' ? error.code : error.message);
      }
    });
  }
  return { pawl, pool, redis, serve };
}
