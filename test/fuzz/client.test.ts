import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { Pawl } from '../../src/client/pawl.ts';
import { RemoteService } from '../../src/client/remote/remote-service.ts';
import { memoryEngine, memoryGuarantees } from '../../src/engines/memory/index.ts';
import { isPawlError } from '../../src/errors/index.ts';
import type { Transport } from '../../src/protocol/transport.ts';
import { ClientConnection } from '../../src/server/connection.ts';
import { serverContext } from '../../src/server/context.ts';
import { checkLimits } from '../../src/server/limits.ts';
import { Log } from '../../src/server/log.ts';
import { ANYBODY } from '../../src/server/principal.ts';
import { SimulatedTime } from '../../src/testing/index.ts';
import { loopback } from '../support/loopback.ts';
import { mutateJson, type Place, place } from './mutations.ts';

/** Which frames of the server are changed, and how. */
const frameMutations = fc.array(fc.tuple(fc.nat(25), place), { minLength: 1, maxLength: 6 });

/** Connects a client to a real server. Some frames of the server are changed before they reach the client. */
function open(mutations: ReadonlyMap<number, Place>, time: SimulatedTime) {
  const clock = time.clock();
  const engine = memoryEngine({ clock });
  const parts = serverContext({ engine, clock, limits: checkLimits(), log: new Log(clock) });
  let frames = 0;
  const corrupt = (transport: Transport): Transport => ({
    start: (events) => transport.start(events),
    send: (frame) => {
      const change = mutations.get(frames++);
      transport.send(change === undefined ? frame : JSON.stringify(mutateJson(JSON.parse(frame), change)));
    },
    bufferedBytes: 0,
    pause: () => {},
    resume: () => {},
    defer: (run) => transport.defer(run),
    yieldTo: (run) => transport.yieldTo(run),
    close: (code, reason) => transport.close(code, reason),
    cut: () => transport.cut(),
  });
  const dial = async () => {
    const [near, far] = loopback();
    new ClientConnection(parts, corrupt(far), ANYBODY);
    return near;
  };
  const service = new RemoteService({ urls: ['a'], dialer: { dial }, clock, guarantees: memoryGuarantees });
  const close = async () => {
    await parts.close();
    await engine.close();
  };
  return { pawl: new Pawl(service, { clock }), close };
}

describe('a client that receives corrupted frames', () => {
  it('C5, C6: settles every call with a result or a Pawl error, and recovers when the corruption stops', async () => {
    let failed = 0;
    await fc.assert(
      fc.property(frameMutations, async (mutations) => {
        const time = new SimulatedTime();
        const left = new Map(mutations);
        const { pawl, close } = open(left, time);
        /** Waits for the result while simulated time passes. */
        const settled = async <T>(work: Promise<T>): Promise<T | undefined> => {
          let isOver = false;
          const watched = work.then(
            (value) => ({ value }),
            (error: unknown) => ({ error }),
          );
          void watched.then(() => {
            isOver = true;
          });
          for (let passedMs = 0; !isOver; passedMs += 100) {
            expect(passedMs).toBeLessThan(300_000);
            await time.advance(100);
          }
          const outcome = await watched;
          if ('value' in outcome) return outcome.value;
          failed += 1;
          expect(outcome.error).toSatisfy(isPawlError);
          return undefined;
        };
        for (let round = 0; round < 3; round += 1) {
          const lease = await settled(pawl.acquire('x', { ttlMs: 2000, waitMs: 3000 }));
          await settled(pawl.inspect('x'));
          await settled(pawl.list().next());
          if (lease !== undefined) await settled(lease.release());
        }
        left.clear();
        await time.advance(60_000);
        const others = await settled(pawl.acquire('y', { ttlMs: 2000, waitMs: 20_000 }));
        expect(others?.token).toBeGreaterThan(0n);
        await settled(pawl.close());
        await close();
      }),
      { numRuns: 40 },
    );
    expect(failed).toBeGreaterThan(0);
  }, 60_000);
});
