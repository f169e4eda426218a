/* Finds what a test file leaves behind in the process that it shares with later files. */
import { ClientLocks } from '../../src/client/client-locks.ts';
import { resetUnusedRuns } from '../../src/once/once.ts';
import { SystemClock, type Timer } from '../../src/runtime/clock.ts';
// This replaces `process.emitWarning` for good, so load it before any state is compared.
import './warnings.ts';

const { setTimeout: realSetTimeout } = globalThis;
/** Work that is already ending, such as a `close()` that nobody awaits, gets this long. */
const GRACE_MS = 5000;
/** The global classes and functions. Libraries replace some of them: Hono's server has its own `Response`, for example. */
const GLOBALS = Object.getOwnPropertyNames(globalThis).filter(
  (name) => !name.endsWith('Storage') && typeof globalThis[name] === 'function',
);

/** The open clients and pending timers that use real time. Each has an error whose stack shows who made it. */
const clients = new Map<ClientLocks, Error>();
const timers = new Map<Timer, Error>();

/** An error records its stack cheaply, and only formats it when it is read. */
function origin(what: string): Error {
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = 20;
  const error = new Error(what);
  Error.stackTraceLimit = stackTraceLimit;
  return error;
}

const { setTimer } = SystemClock.prototype;
SystemClock.prototype.setTimer = function (delayMs, fire, options) {
  // A fake timer goes away with its test.
  if (setTimeout !== realSetTimeout) return setTimer.call(this, delayMs, fire, options);
  const timer = setTimer.call(this, delayMs, () => timers.delete(timer) && fire(), options);
  timers.set(timer, origin(`A timer of ${delayMs} ms is pending`));
  return { cancel: () => void (timers.delete(timer) && timer.cancel()) };
};

// Each client calls this method while it is constructed.
const { onDrain, close } = ClientLocks.prototype;
ClientLocks.prototype.onDrain = function (...args) {
  if (this.clock instanceof SystemClock && !this.isClosed && !clients.has(this))
    clients.set(this, origin('A client is open'));
  return onDrain.apply(this, args);
};
ClientLocks.prototype.close = function () {
  clients.delete(this);
  return close.call(this);
};

/** The state of the process that tests change, by a name that the report shows. */
function sharedState(): Map<string, unknown> {
  const { random } = Math;
  const { emitWarning, exit, exitCode, platform } = process;
  const globals = {
    ...Object.fromEntries(GLOBALS.map((name) => [name, globalThis[name]])),
    random,
    now: Date.now,
  };
  const events = ['SIGINT', 'SIGTERM', 'SIGHUP', 'warning', 'uncaughtException', 'unhandledRejection'];
  return new Map([
    ...Object.entries({ ...globals, emitWarning, exit, exitCode, platform, 'process.cwd()': process.cwd() }),
    ...Object.entries(process.env).map(([name, value]) => [`process.env.${name}`, value]),
    ...events.map((event) => [`the listeners of ${event}`, process.listenerCount(event)]),
  ]);
}

/**
 * Call this before a test file runs.
 *
 * @returns a function that lists what the file has left behind. It also ends those clients and timers, so that only this file
 *   fails.
 */
export function watchLeftovers(): (graceMs?: number) => Promise<string[]> {
  const before = sharedState();
  return async (graceMs = GRACE_MS) => {
    // After an outage, `once` keeps deleting its unused runs for an hour, and a user has nothing to close.
    resetUnusedRuns();
    for (let waitedMs = 0; clients.size + timers.size > 0 && waitedMs < graceMs; waitedMs += 20)
      await new Promise((resolve) => realSetTimeout(resolve, 20));
    const after = sharedState();
    const changed = [...new Set([...before.keys(), ...after.keys()])].filter(
      (name) => before.get(name) !== after.get(name),
    );
    const stacks = new Set([...clients.values(), ...timers.values()].map(({ stack }) => stack));
    for (const client of [...clients.keys()]) client.close().catch(() => {});
    for (const timer of timers.keys()) timer.cancel();
    timers.clear();
    return [...changed.map((name) => `It has changed ${name}.`), ...stacks];
  };
}
