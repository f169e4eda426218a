import type { Kind } from '../schedule.ts';
import type { Process, Scheduler } from '../scheduler.ts';

// A read changes nothing, so it makes no difference whether it is lost, arrives after its sender has given up, or loses its
// response. The search only tries the first.
const FAULTS: Record<'read' | 'write', Record<'request' | 'response', Kind[]>> = {
  read: { request: ['delays', 'lostMessages'], response: ['delays', 'pauses', 'sleeps'] },
  write: {
    request: ['delays', 'lateArrivals', 'lostMessages'],
    response: ['delays', 'lostMessages', 'pauses', 'sleeps'],
  },
};

export interface Call<T> {
  /** What a schedule calls the request. Its response is the same, followed by "response". */
  readonly kind: string;
  readonly payload?: unknown;
  /** A routine call has the faults of a write, but is too frequent for the search to end a fault after each one. */
  readonly effect: 'read' | 'write' | 'routine';
  /** Runs in the database when the request arrives. The caller gets what it returns or throws. */
  perform(): T | Promise<T>;
  /** Creates the error for a broken connection or a timeout. Default: the error of a socket that was reset. */
  connectionError?(): Error;
}

const resetError = () => Object.assign(new Error('read ECONNRESET'), { code: 'ECONNRESET' });

export function isConnectionReset(error): boolean {
  return error?.code === 'ECONNRESET';
}

/** Sends a call to a database. Each call has a connection of its own, as in a pool, so it can overtake earlier ones. */
export function callDatabase<T>(scheduler: Scheduler, from: Process, to: Process, call: Call<T>): Promise<T> {
  const { kind, payload, effect, perform, connectionError = resetError } = call;
  const faults = FAULTS[effect === 'read' ? 'read' : 'write'];
  return new Promise((resolve, reject) => {
    let hasFailed = false;
    const breakConnection = () => {
      hasFailed = true;
      timer.cancel();
      scheduler.history.noteLoss([from, to]);
      reject(connectionError());
    };
    const timer = from.clock.setTimer(to.timeoutMs, breakConnection);
    const respondWith = (settle) => (outcome) =>
      scheduler.send({
        from: to,
        to: from,
        kind: `${kind} response`,
        payload: outcome,
        faults: faults.response,
        isMoot: () => hasFailed,
        breakConnection,
        deliver() {
          timer.cancel();
          settle(outcome);
        },
      });
    scheduler.send({
      from,
      to,
      kind,
      payload,
      faults: faults.request,
      isWrite: effect === 'write',
      isMoot: () => hasFailed && effect === 'read',
      breakConnection,
      deliver: () =>
        void new Promise((run) => run(perform())).then(respondWith(resolve), respondWith(reject)),
    });
  });
}
