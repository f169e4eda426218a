import { createPawl } from 'pawl';

const pawl = createPawl();
const callModel = async (prompt: string, _options: { signal: AbortSignal; maxRetries: number }) => prompt;

// sample: function ask

console.log(await pawl.withLock('chat:1', (lock) => ask(lock, 'Hello'))); // prints: Hello
await pawl.close();
