import { setTimeout as sleep } from 'node:timers/promises';

const WORDS = Number(process.env.WORDS ?? 100);

/** Stands for a language model. It yields its answer word by word, and throws when `signal` aborts. */
export async function* generate(messages, signal) {
  for (let word = 1; word <= WORDS; word += 1) {
    await sleep(100, undefined, { signal });
    yield `${messages.at(-1).text}-${word} `;
  }
}
