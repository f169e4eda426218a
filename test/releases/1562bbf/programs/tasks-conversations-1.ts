import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from 'pawl';

const pawl = await connect();

const answer = (stop: AbortSignal) =>
  new ReadableStream({
    async pull(body) {
      if (!stop.aborted) return body.enqueue(await sleep(10, Buffer.from('word '))); // stands for a language model
      console.log('saving the partial answer'); // prints: saving the partial answer
      body.close();
    },
  });

// The route that sends a message:
const response = await pawl.withLock('chat:7', { preemptAfterMs: 2000, maxHoldMs: 120_000 }, (lease) => {
  const stop = AbortSignal.any([lease.signal, lease.finishRequested]);
  return lease.holdUntilEnd(new Response(answer(stop)));
});

// The route of the Stop button, on any replica:
console.log(await pawl.requestFinish('chat:7'), 'run was asked'); // prints: 1 run was asked

await response.text();
await pawl.close();
