import assert, { AssertionError } from 'node:assert';
import { setTimeout as sleep } from 'node:timers/promises';
import { FAULTS, type OpeningRelay } from '../../support/opening-relay.ts';

/** A client behind a relay. */
export interface Scene {
  readonly relay: OpeningRelay;
  /** Makes the client's next call open a connection. */
  provoke(): unknown;
  /** Uses the client. It may fail during the fault, but an `AssertionError` always fails the row. */
  call(): Promise<unknown>;
  /** How long the fault lasts after it has first struck, in ms. */
  readonly faultMs: number;
}

export interface Row {
  readonly title: string;
  run(): Promise<void>;
}

/** Only a row that fails takes this long. */
/** It outlasts the 45 seconds for which Redis can grant no locks after a failover. */
const PATIENCE_MS = 70_000;

/** Repeats a call until it works or `isDone`, and fails if it is wrong or hangs. */
export async function repeat(call: () => Promise<unknown>, isDone?: () => boolean): Promise<void> {
  const timeout = sleep(PATIENCE_MS, 'timeout');
  let last = 'a call hangs';
  for (;;) {
    const outcome = await Promise.race([
      timeout,
      call().then(
        () => 'works',
        (error) => error,
      ),
    ]);
    if (outcome instanceof AssertionError) throw outcome;
    if (outcome === 'timeout') assert.fail(`stuck: ${last}`);
    if (isDone?.() ?? outcome === 'works') return;
    last = outcome === 'works' ? 'no connection has reached the step' : String(outcome);
    await sleep(100);
  }
}

/** Watches a healthy connection open, and returns a row for each of its steps and each fault. */
export async function sweep(open: (cleanup: AsyncDisposableStack) => Promise<Scene>): Promise<Row[]> {
  await using cleanup = new AsyncDisposableStack();
  const { relay, provoke, call } = await open(cleanup);
  relay.steps.clear();
  await provoke();
  await repeat(call);
  return [...relay.steps].flatMap((step) =>
    FAULTS.map((fault) => ({
      title: `${fault} at ${step}`,
      async run() {
        await using cleanup = new AsyncDisposableStack();
        await survive(await open(cleanup), { step, fault });
      },
    })),
  );
}

async function survive({ relay, provoke, call, faultMs }: Scene, failure): Promise<void> {
  relay.failure = failure;
  // Some libraries keep a call waiting until they can connect, so the fault has to end by itself.
  const watch = setInterval(async () => {
    if (relay.hits === 0) return;
    clearInterval(watch);
    await sleep(faultMs);
    relay.failure = undefined;
  }, 10);
  await provoke();
  await repeat(call, () => relay.failure === undefined).finally(() => clearInterval(watch));
  await repeat(call);
}

/** Closes a client at the end of its row. Some libraries never finish closing after they have lost a connection. */
export function closeLater(cleanup: AsyncDisposableStack, close: () => unknown): void {
  cleanup.defer(() => Promise.race([Promise.try(close).catch(() => {}), sleep(1000)]));
}
