import { onTestFinished } from 'vitest';
import { type OpenOptions, open } from '../../src/client/open.ts';
import { Pawl } from '../../src/client/pawl.ts';
import { RemoteService } from '../../src/client/remote/remote-service.ts';
import type { Engine } from '../../src/engines/engine.ts';
import type { PawlError } from '../../src/errors/index.ts';
import { ClientConnection } from '../../src/server/connection.ts';
import { serverContext } from '../../src/server/context.ts';
import { checkLimits } from '../../src/server/limits.ts';
import { Log } from '../../src/server/log.ts';
import { ANYBODY, type Principal } from '../../src/server/principal.ts';
import {
  MemoryFaults,
  MemoryStore,
  memoryEngine,
  type SimulatedClock,
  SimulatedTime,
} from '../../src/testing/index.ts';
import { loopback } from '../support/loopback.ts';
import { settle } from '../support/settle.ts';

/** One simulated process: a client, its clock, and the faults that a test can set. */
export interface Process {
  readonly pawl: Pawl;
  readonly clock: SimulatedClock;
  readonly faults: MemoryFaults;
}

/** Several processes with one store, in the same simulated time. */
export class World {
  /**
   * `local`: each client has its own node, which uses the store directly. `remote`: each client connects to a server.
   * `over-a-server.ts` sets this.
   */
  static node: 'local' | 'remote' = 'local';

  readonly time = new SimulatedTime();
  readonly store = new MemoryStore();

  /**
   * @param options `rate`: speed of the process's monotonic clock. `principal`: connects to a server with these permissions.
   *   `wrap`: changes the engine.
   */
  process(
    options: { rate?: number; principal?: Principal; wrap?: (engine: Engine) => Engine } & OpenOptions = {},
  ): Process {
    const { rate = 1, principal, wrap = (engine) => engine, ...openOptions } = options;
    const clock = this.time.clock({ rate });
    // The clock of a client may run too fast or too slowly. The store has an exact clock, and decides when sessions end.
    const engineClock = this.time.clock();
    const faults = new MemoryFaults();
    const engine = wrap(memoryEngine({ store: this.store, clock: engineClock, faults }));
    const pawl =
      World.node === 'local' && principal === undefined
        ? open(engine, { clock, ...openOptions })
        : this.#connect(engine, clock, openOptions, principal);
    onTestFinished(async () => {
      faults.unreachable = false;
      faults.onCall = undefined;
      await this.settle(pawl.close({ drainMs: 0 }));
      await engine.close();
    });
    return { pawl, clock, faults };
  }

  /** A client with its own server, over a connection without delay. */
  #connect(engine: Engine, clock: SimulatedClock, options: OpenOptions, principal = ANYBODY): Pawl {
    const { maxWaiters: waitersPerLock = 100_000, ...ofClient } = options;
    const serverClock = this.time.clock();
    const limits = checkLimits({ waitersPerLock });
    const parts = serverContext({ engine, clock: serverClock, limits, log: new Log(serverClock) });
    const dial = async () => {
      const [near, far] = loopback();
      new ClientConnection(parts, far, principal);
      return near;
    };
    const { guarantees } = engine;
    const service = new RemoteService({ urls: ['loopback'], dialer: { dial }, clock, guarantees });
    onTestFinished(() => parts.close());
    return new Pawl(service, { clock, ...ofClient });
  }

  advance(ms: number): Promise<void> {
    return this.time.advance(ms);
  }

  settle<T>(work: Promise<T>, limitMs?: number): Promise<T> {
    return settle(this.time, work, limitMs);
  }

  /** The error that `work` rejects with. */
  async failure(work: Promise<unknown>, limitMs?: number): Promise<PawlError> {
    try {
      await this.settle(work, limitMs);
    } catch (error) {
      return error as PawlError;
    }
    throw new Error('It was expected to fail and did not.');
  }
}
