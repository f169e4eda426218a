/** Hostile sources and readers of `holdUntilEnd`. */
import type { Call } from './holds.ts';
import { PLANNED } from './replica.ts';
import type { Works } from './works.ts';

export function heldStream(works: Works, call: Call): void {
  const { stage, holds } = works;
  const { chance, time } = stage;
  const { replica, lease, what } = call;
  let chunks = chance.from(1, 5);
  let [isCancelled, isReading, hasStalled, movedAtMs] = [false, false, false, time.nowMs];
  const isStalled = () => time.nowMs - movedAtMs > (isReading ? 4900 : 1900);
  const move = (reads: boolean) => {
    hasStalled ||= isStalled();
    [isReading, movedAtMs] = [reads, time.nowMs];
  };
  // A step that outlasts its cancel, or a stream that may have given up its turn.
  let mayBePassed = false;
  const isExcused = () => isCancelled || hasStalled || isStalled() || mayBePassed;
  const hastyCalls = replica.hastyCalls;
  const step = async () => {
    const kind = stage.weigh({ step: 10, hangs: 0.5 });
    if (kind === 'step') return works.step(call);
    // Only the end of its stream frees the lock from such a step.
    replica.after(chance.from(0, 3000), () => reader?.cancel().catch(() => {}));
    return new Promise(() => {});
  };
  const source = new ReadableStream(
    {
      async pull(controller) {
        await holds.run({ call, kind: 'stream', isExcused }, step);
        if (isCancelled) return;
        if (--chunks === 0) controller.close();
        else controller.enqueue('chunk');
      },
      cancel() {
        isCancelled = true;
        const cleanUps = {
          none: () => {},
          slow: () => replica.sleep(chance.from(0, 5000)),
          hangs: () => new Promise(() => {}),
          throws: () => Promise.reject(PLANNED[1]),
        };
        return cleanUps[stage.weigh({ none: 4, slow: 1, hangs: 1, throws: 1 })]();
      },
    },
    { highWaterMark: 0 },
  );
  const reader = lease.holdUntilEnd(source).getReader();
  reader.closed.catch(() => isReading || stage.fail(`C6: an error went into the unread body of ${what}`));
  let wasRead = false;
  const read = async () => {
    for (let habit = ''; ; ) {
      habit = stage.weigh({ reads: 10, dawdles: 2, leaves: 1, leavesWhileReading: 2, drops: 1 });
      if (habit === 'drops') return;
      if (habit === 'leaves') return reader.cancel();
      if (habit === 'dawdles') await replica.sleep(chance.from(100, 4000));
      if (habit === 'leavesWhileReading')
        replica.after(chance.from(0, 300), () => reader.cancel().catch(() => {}));
      mayBePassed ||= !wasRead && replica.hastyCalls > hastyCalls;
      wasRead = true;
      move(true);
      if ((await reader.read()).done) return;
      move(false);
    }
  };
  replica.after(chance.from(0, 300), () => replica.call(`reader of ${what}`, read));
}
