import { once as untilEvent } from 'node:events';
import { connect } from 'pawl';
import { memoryEngine } from 'pawl/testing';
import { setTimeout as sleep } from 'node:timers/promises';

const pawl = await connect(memoryEngine());
const stopping = new AbortController();
const console = { ...globalThis.console, error: (error: Error) => globalThis.console.log(error.message) };
let terms = 0;

async function subscribe(signal: AbortSignal) {
  terms += 1;
  if (terms === 1) throw new Error('The feed is down.');
  const closed = untilEvent(signal, 'abort');
  if (terms === 2) await pawl.requestFinish('feed');
  else stopping.abort();
  await closed;
}


async function followFeed(shutdown: AbortSignal) {
  while (!shutdown.aborted) {
    await pawl
      .elect('feed', { signal: shutdown }, (lease) =>
        subscribe(AbortSignal.any([lease.signal, lease.finishRequested])),
      )
      .catch((error) => shutdown.aborted || console.error(error));
    await sleep(1000);
  }
}

await followFeed(stopping.signal); // prints: The feed is down.
console.log(terms, (await pawl.inspect('feed')).holders.length); // prints: 3 0
await pawl.close();
