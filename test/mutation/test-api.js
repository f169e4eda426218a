/** The part of Vitest's API that the selected tests use. `runner.js` gives them this file when they import `vitest`. */

import { setTimeout as sleep } from 'node:timers/promises';
import { expect, vi } from 'vitest';

export { expect, vi };

/** The tests that have been declared, and that the runner hasn't collected yet. */
export const declared = [];
/** The `afterEach` hooks of the file that is being loaded. */
export const fileHooks = [];
/** What to call when the current test ends, last first. */
export const cleanUps = [];

const groups = [];

/** Declares the tests of a group. */
export function describe(title, declareTests) {
  groups.push(title);
  declareTests();
  groups.pop();
}

/** Declares a test. */
export function it(title, run) {
  declared.push({ title: [...groups, title].join(' > '), run });
}

for (const declare of [describe, it])
  declare.each = (rows) => (title, run) => {
    const spreads = rows.every(Array.isArray);
    for (const [index, row] of rows.entries())
      declare(`${title} (${index})`, () => (spreads ? run(...row) : run(row)));
  };

/** Calls `hook` after each test of this file. */
export function afterEach(hook) {
  fileHooks.push(hook);
}

/** Calls `hook` when the current test ends. */
export function onTestFinished(hook) {
  cleanUps.push(hook);
}

/** Vitest's own `expect.poll` works only inside its runner. */
expect.poll = (read) => {
  const retried = async (matcher, args) => {
    for (let attempt = 1; ; attempt += 1) {
      try {
        return expect(await read())[matcher](...args);
      } catch (error) {
        if (attempt === 200) throw error;
        await sleep(5);
      }
    }
  };
  return new Proxy(
    {},
    {
      get:
        (_, matcher) =>
        (...args) =>
          retried(matcher, args),
    },
  );
};
