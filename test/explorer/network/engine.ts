/** Puts the network between a node and its store. The store's side is the real memory engine. */
import type { ConditionalWrite, Engine } from '../../../src/engines/engine.ts';
import { EngineUnavailableError } from '../../../src/errors/index.ts';
import type { Kind } from '../schedule.ts';
import type { Process, Scheduler } from '../scheduler.ts';
import { callDatabase } from './calls.ts';

const EFFECTS = {
  read: 'read',
  list: 'read',
  timesLeft: 'read',
  keepAlive: 'routine',
  openSession: 'write',
  endSession: 'write',
  forgetSessions: 'write',
} as const;

/** An empty commit that follows the node's previous one within this time is routine, because the node is only polling. */
const POLLING_MS = 2000;

const NOTIFICATION_FAULTS: Kind[] = ['delays', 'lostMessages', 'doubledMessages', 'pauses', 'sleeps'];

const connectionError = () => new EngineUnavailableError('The connection to the store failed.', 'indefinite');

/** An engine for the process `node`, whose calls travel to `inner` in the process `store`. */
export function remoteEngine(scheduler: Scheduler, node: Process, store: Process, inner: Engine): Engine {
  /** Subscribes to the store's notifications. One that is still on its way when the node unsubscribes is dropped. */
  const listen = (subscribe, listener, kindOf: (first) => string) => {
    let isSubscribed = true;
    const unsubscribe = subscribe((...payload) =>
      scheduler.send({
        from: store,
        to: node,
        kind: `${kindOf(payload[0])} notification`,
        payload,
        faults: NOTIFICATION_FAULTS,
        deliver: () => isSubscribed && listener(...payload),
      }),
    );
    return () => {
      isSubscribed = false;
      unsubscribe();
    };
  };
  const engine = {
    guarantees: inner.guarantees,
    subscribe: (inbox, listener) =>
      listen(
        (send) => inner.subscribe(inbox, send),
        listener,
        (text) => JSON.parse(text).kind,
      ),
    watchEndings: (listener, options) =>
      listen(
        (send) => inner.watchEndings(send, options),
        listener,
        () => 'expiry',
      ),
    raiseVersion: (version) => inner.raiseVersion(version),
    close: () => inner.close(),
  };
  const call = (method: string, kind: string, effect, payload: unknown[]) => {
    const perform = () => inner[method](...payload);
    return callDatabase(scheduler, node, store, { kind, payload, effect, perform, connectionError });
  };
  for (const [method, effect] of Object.entries(EFFECTS))
    engine[method] = (...payload) => call(method, method, effect, payload);
  let pollingUntilMs = 0;
  engine.commit = (batch) => {
    const purpose = purposeOf(batch);
    const isRoutine = purpose === 'empty' && scheduler.nowMs < pollingUntilMs;
    if (!isRoutine) pollingUntilMs = purpose === 'empty' ? scheduler.nowMs + POLLING_MS : 0;
    return call('commit', `${purpose} commit`, isRoutine ? 'routine' : 'write', [batch]);
  };
  return engine as Engine;
}

/**
 * Tells commits apart by what they write, so that a schedule needn't count them all. A release that passes the lock on is a
 * grant, and an empty commit only checks that what the node has read is still true.
 */
function purposeOf(batch: readonly ConditionalWrite[]): 'grant' | 'join' | 'removal' | 'empty' | 'other' {
  const stores = (state: string) =>
    batch.some(({ puts }) => puts.some(({ key, value }) => key.startsWith('req/') && value.includes(state)));
  if (stores('"state":"held"')) return 'grant';
  if (stores('"state":"waiting"')) return 'join';
  if (stores('"state":"done"') || batch.some(({ deletes }) => deletes.length > 0)) return 'removal';
  return batch.some(({ puts }) => puts.length > 0) ? 'other' : 'empty';
}
