import { EventEmitter } from 'node:events';
import { connect } from 'pawl';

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
// sample: AsyncResource.bind
await unrelated;
console.log(steps.join(', ')); // prints: deposit, callback ends, deposit

await pawl.close();
