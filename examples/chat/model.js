import { setTimeout as sleep } from 'node:timers/promises';
import { MockLanguageModelV4 } from 'ai/test';

const WORDS = Number(process.env.WORDS ?? 100);

async function* answer(question, signal) {
  yield { type: 'text-start', id: 'answer' };
  for (let word = 1; word <= WORDS; word += 1) {
    await sleep(100, undefined, { signal });
    yield { type: 'text-delta', id: 'answer', delta: `${question}-${word} ` };
  }
  yield { type: 'text-end', id: 'answer' };
  yield { type: 'finish', finishReason: { unified: 'stop' }, usage: { inputTokens: {}, outputTokens: {} } };
}

/** The AI SDK's mock model, which needs no account. It repeats the last message word by word. Put your provider's model here. */
export const model = new MockLanguageModelV4({
  doStream: async ({ prompt, abortSignal }) => ({
    stream: ReadableStream.from(answer(prompt.at(-1).content[0].text, abortSignal)),
  }),
});
