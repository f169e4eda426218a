import { Redis } from 'ioredis';
import { connect } from 'pawl';
import { generate } from './model.js';

export const redis = new Redis(process.env.REDIS_URL ?? 'redis://127.0.0.1:6379');
export const pawl = await connect(redis);

export async function history(id) {
  return (await redis.lrange(`messages:${id}`, 0, -1)).map((message) => JSON.parse(message));
}

/** The fence refuses a run that was broken or paused, so it cannot add its answer after a newer message. */
function save(lease, id, message) {
  return lease.transaction(redis, () => [['RPUSH', `messages:${id}`, JSON.stringify(message)]]);
}

async function* answer(lease, id) {
  const message = { role: 'assistant', text: '', isComplete: false };
  try {
    for await (const word of generate(
      await history(id),
      AbortSignal.any([lease.signal, lease.finishRequested]),
    )) {
      message.text += word;
      yield Buffer.from(word);
    }
    message.isComplete = true;
  } catch (error) {
    if (!lease.finishRequested.aborted) throw error;
  } finally {
    // This also runs after Stop, a newer message, or a reader that went away. The lock is still held then.
    await save(lease, id, message);
  }
}

/** One run for each conversation. A run in progress is asked to finish, and gets two seconds to save its answer. */
export function send(id, text) {
  const options = { preemptAfterMs: 2000, maxHoldMs: 120_000, waitMs: 30_000, ttlMs: 5000 };
  return pawl.withLock(`chat:${id}`, options, async (lease) => {
    await save(lease, id, { role: 'user', text });
    const headers = { 'content-type': 'text/plain; charset=utf-8' };
    return lease.holdUntilEnd(new Response(ReadableStream.from(answer(lease, id)), { headers }));
  });
}

/** Stops the run, on whichever replica it is. @returns whether there was one */
export async function stop(id) {
  return (await pawl.requestFinish(`chat:${id}`)) > 0;
}
