import { setTimeout as sleep } from 'node:timers/promises';
import { createUIMessageStreamResponse, streamText, toUIMessageStream } from 'ai';
import { Redis } from 'ioredis';
import { createPawl } from 'pawl';
import { model } from './model.js';

export const redis = new Redis(process.env.REDIS_URL ?? 'redis://127.0.0.1:6379', { keepAlive: 10_000 });
export const pawl = createPawl(redis, {
  log: (entry) => console.log(JSON.stringify(entry)),
  // A response is only saved if its lease outlasts an outage of Redis, so the TTL is long.
  defaults: { ttlMs: 24_000, waitMs: 30_000, maxHoldMs: 120_000 },
});

export async function history(id, client = redis) {
  return (await client.lrange(`messages:${id}`, 0, -1)).map((message) => JSON.parse(message));
}

/** The fence refuses a run that was broken or paused, so it cannot add its answer after a newer message. */
function save(lease, id, message) {
  return lease.transaction(redis, () => [['RPUSH', `messages:${id}`, JSON.stringify(message)]]);
}

/** One run for each conversation. A run in progress is asked to finish, and gets ten seconds to save its answer. */
export function send(id, text) {
  // A run that misses that request learns of it at its next renewal, so this must be longer than a third of the TTL.
  return pawl.withLock(`chat:${id}`, { preemptAfterMs: 10_000 }, async (lease) => {
    await save(lease, id, { role: 'user', text });
    // The response depends on the history, so read that through the fence too.
    let messages;
    await lease.transaction(redis, async (tx) => {
      messages = await history(id, tx);
      return [];
    });
    const { stream } = streamText({
      model,
      messages: messages.map(({ role, text }) => ({ role, content: text })),
      abortSignal: AbortSignal.any([lease.signal, lease.finishRequested]),
    });
    // This also runs after Stop, a newer message or SIGTERM. The lock is still held then.
    const onEnd = async ({ responseMessage: { parts }, outcome }) => {
      const text = parts.map((part) => (part.type === 'text' ? part.text : '')).join('');
      if (!text) return;
      // If Redis is restarting, wait for it. Retrying the save itself could append it twice.
      const isReady = () => lease.transaction(redis, () => []).catch(console.error);
      while (lease.held && !(await isReady())) await sleep(500);
      await save(lease, id, { role: 'assistant', text, isComplete: outcome.status === 'completed' });
    };
    return createUIMessageStreamResponse({
      stream: toUIMessageStream({ stream, onEnd }),
      // The server reads its own copy to the end. So the lock follows the run, whatever the browser does.
      consumeSseStream: (copy) => void lease.waitUntil(copy.stream.pipeTo(new WritableStream())),
    });
  });
}

/** Stops the run, on whichever replica it is. @returns whether there was one */
export async function stop(id) {
  return (await pawl.requestFinish(`chat:${id}`)) > 0;
}
