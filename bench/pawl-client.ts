import { open } from '../src/client/open.ts';
import type { Pawl } from '../src/client/pawl.ts';
import type { Engine } from '../src/engines/engine.ts';
import { type Contestant, type LockClient, TTL_MS } from './contestant.ts';

export interface OpenEngine {
  readonly engine: Engine;
  /** Closes the connections of the engine. Default: calls `engine.close()`. */
  readonly close?: () => unknown;
}

/** Pawl on an engine, as a contestant. Each client of the benchmark calls `openEngine` once. */
export function onEngine(name: string, openEngine: (clients: number) => Promise<OpenEngine>): Contestant {
  return {
    name,
    kind: 'engine',
    waits: 'queue',
    connect: async (clients) => {
      const { engine, close = () => engine.close() } = await openEngine(clients);
      return pawlClient(open(engine, {}, async () => void (await close())));
    },
  };
}

/** A client of Pawl, in the form that the benchmarks measure. */
export function pawlClient(pawl: Pawl): LockClient {
  return {
    acquire: async (lock) => {
      const lease = await pawl.acquire(lock, { ttlMs: TTL_MS });
      return () => lease.release();
    },
    close: () => pawl.close(),
  };
}
