// What the routes of all frameworks do. The test writes chat.js, which is the program of docs/tasks/conversations.md.
import { setTimeout as sleep } from 'node:timers/promises';
import { MockLanguageModelV4 } from 'ai/test';
import { redis, send, stop } from './chat.js';

/** A model that records each word in Redis, and goes on until the test has added its prompt to a set. */
export function modelOf(id, prompt) {
  async function* parts(signal) {
    void aborted(signal).then(() => redis.sadd(`steps:${id}`, `${prompt} aborted`));
    yield { type: 'text-start', id };
    do {
      await sleep(200, undefined, { signal });
      await redis.rpush(`words:${id}`, prompt);
      yield { type: 'text-delta', id, delta: `${prompt} ` };
    } while (!(await redis.sismember(`complete:${id}`, prompt)));
    yield { type: 'text-delta', id, delta: 'end' };
    yield { type: 'text-end', id };
    yield { type: 'finish', finishReason: { unified: 'stop' }, usage: { inputTokens: {}, outputTokens: {} } };
  }
  return new MockLanguageModelV4({
    doStream: async ({ abortSignal }) => ({ stream: ReadableStream.from(parts(abortSignal)) }),
  });
}

/** @param closed resolves when the framework knows that the client has left */
export async function route(url, closed) {
  const { pathname, searchParams } = new URL(url, 'http://127.0.0.1');
  const [, action, id] = pathname.split('/');
  if (action === 'stop') return Response.json(await stop(id));
  const prompt = searchParams.get('prompt');
  const note = (step) => redis.sadd(`steps:${id}`, `${prompt} ${step}`);
  void closed.then(() => note('left'));
  const response = await send(id, modelOf(id, prompt), prompt);
  await note('granted');
  if (searchParams.has('late')) await closed;
  return response;
}

export const aborted = (signal) =>
  new Promise((resolve) => (signal.aborted ? resolve() : signal.addEventListener('abort', resolve)));
