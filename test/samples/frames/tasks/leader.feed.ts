import { once as untilEvent } from 'node:events';
import { connect } from 'pawl';
import { memoryEngine } from 'pawl/testing';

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

// sample: function followFeed

await followFeed(stopping.signal); // prints: The feed is down.
console.log(terms, (await pawl.inspect('feed')).holders.length); // prints: 3 0
await pawl.close();
