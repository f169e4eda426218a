import { EventEmitter } from 'node:events';
import { connect } from 'pawl';
import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks';

const pawl = await connect();
const emitter = new EventEmitter();
const steps: string[] = [];
const deposit = () => steps.push('deposit');
let unrelated: Promise<unknown> | undefined;
// The message comes from outside the callback, and the unrelated request from inside its context.
const fireOutside = AsyncLocalStorage.snapshot();
async function waitForMessage() {
  unrelated = handleRequest();
  fireOutside(() => emitter.emit('message'));
  while (steps.length === 0) await new Promise((resolve) => setImmediate(resolve));
  steps.push('callback ends');
}

const outside = AsyncLocalStorage.snapshot(); // Once, at startup.
const handleRequest = () => outside(() => pawl.withLock('wallet', deposit));

await pawl.withLock('wallet', async () => {
  const onMessage = () => pawl.withLock('wallet', { reentrant: true }, deposit);
  emitter.once('message', AsyncResource.bind(onMessage));
  await waitForMessage();
});
await unrelated;
console.log(steps.join(', ')); // prints: deposit, callback ends, deposit

await pawl.close();
