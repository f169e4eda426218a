/**
 * A Stryker plugin that loads the tests once, and calls them again for each mutant. Stryker's Vitest plugin starts a new worker
 * for each of the more than 2,000 mutants, which takes far longer than the tests themselves. Reusing the modules is only correct
 * as long as the tests share no mutable state, so each test must create its own `World`, store or server.
 */

import { registerHooks } from 'node:module';
import { pathToFileURL } from 'node:url';
import { TestStatus } from '@stryker-mutator/api/test-runner';
import * as fc from 'fast-check';
import { SEED } from '../support/seed.ts';
import { cleanUps, declared, fileHooks } from './test-api.js';

/** The instrumented sources read the active mutant from this object, and record in it which test reaches which mutant. */
const state = {};

const DRY_RUN_TIMEOUT_MS = 60_000;
const MUTANT_TIMEOUT_MS = 1500;
const TIMED_OUT = 'The test timed out.';

/** Whether the current test or hook has used up its time. */
let isOverdue = () => false;

/** Imports a file from Stryker's copy of `src`, which is the one that the tests use. */
const importSource = (path) => import(pathToFileURL(`src/${path}`).href);

async function loadTests(files) {
  globalThis.__stryker__ = state;
  // Any counterexample kills the mutant, so shrinking it would be a waste of time.
  fc.configureGlobal({ seed: SEED, endOnFailure: true });
  const api = import.meta.resolve('./test-api.js');
  registerHooks({ resolve: (name, context, next) => next(name === 'vitest' ? api : name, context) });
  const { resetWarnings } = await importSource('runtime/warnings.ts');
  const { SimulatedClock } = await importSource('testing/simulated-clock.ts');
  // A mutant can cause an endless loop of promises or simulated timers, in which no real timer gets its turn to end the test.
  for (const name of ['fireNext', 'monotonicMs']) {
    const method = SimulatedClock.prototype[name];
    SimulatedClock.prototype[name] = function () {
      if (isOverdue()) throw new Error(TIMED_OUT);
      return method.call(this);
    };
  }
  const tests = [];
  for (const file of files) {
    await import(pathToFileURL(file).href);
    // Pawl emits each warning only once in a process, unless it is reset.
    const hooks = [resetWarnings, ...fileHooks.splice(0)];
    tests.push(
      ...declared.splice(0).map((test, index) => ({ ...test, file, hooks, id: `${file}#${index}` })),
    );
  }
  return tests;
}

/** How long this process has worked or been idle, in ms. It leaves out the time that a busy machine gave to other processes. */
function ownTimeMs() {
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1000 + performance.nodeTiming.idleTime;
}

/** Runs a test or a hook. A mutant may make it wait forever, and Stryker's own timeout would restart the whole process. */
function runStep(step, timeoutMs) {
  const [startMs, ownStartMs] = [performance.now(), ownTimeMs()];
  // The first condition is much cheaper, and is checked for each simulated timer.
  isOverdue = () => performance.now() - startMs > timeoutMs && ownTimeMs() - ownStartMs > timeoutMs;
  let timer;
  return new Promise((resolve, reject) => {
    timer = setInterval(() => isOverdue() && reject(TIMED_OUT), 100);
    Promise.try(step).then(resolve, reject);
  }).finally(() => clearInterval(timer));
}

async function runTest({ id, title, file, run, hooks }, timeoutMs) {
  const startMs = performance.now();
  let result = { status: TestStatus.Success };
  cleanUps.push(...hooks);
  for (let step = run; step !== undefined; step = cleanUps.pop())
    await runStep(step, timeoutMs).catch((error) => {
      result = { status: TestStatus.Failed, failureMessage: result.failureMessage ?? String(error) };
    });
  return { id, name: title, fileName: file, timeSpentMs: performance.now() - startMs, ...result };
}

class InProcessRunner {
  static inject = ['options'];
  #options;
  #tests;

  constructor(options) {
    this.#options = options.inProcess;
  }

  /** Otherwise Stryker would restart the process for each mutant in a function that also runs while the files are loaded. */
  capabilities() {
    return { reloadEnvironment: true };
  }

  async init() {
    const { files, skip = [] } = this.#options;
    this.#tests = (await loadTests(files)).filter(({ title }) => !skip.some((part) => title.includes(part)));
    // A stray error may come from an earlier mutant's test, so it must not count against the current one.
    for (const event of ['uncaughtException', 'unhandledRejection']) process.on(event, () => {});
  }

  async dryRun() {
    const tests = [];
    for (const test of this.#tests) {
      state.currentTestId = test.id;
      // A test that passes only once would seem to kill every mutant.
      const first = await runTest(test, DRY_RUN_TIMEOUT_MS);
      tests.push(first.status === TestStatus.Success ? await runTest(test, DRY_RUN_TIMEOUT_MS) : first);
    }
    state.currentTestId = undefined;
    return { status: 'complete', tests, mutantCoverage: state.mutantCoverage };
  }

  async mutantRun({ activeMutant, testFilter, hitLimit }) {
    Object.assign(state, { activeMutant: activeMutant.id, hitCount: 0, hitLimit });
    const tests = this.#tests.filter(({ id }) => testFilter.includes(id));
    for (const [index, test] of tests.entries()) {
      const { failureMessage } = await runTest(test, MUTANT_TIMEOUT_MS);
      if (failureMessage === undefined) continue;
      // The next mutant is usually in the same function, so this test is the most likely to kill it too.
      this.#tests = [test, ...this.#tests.filter((other) => other !== test)];
      return { status: 'killed', killedBy: [test.id], failureMessage, nrOfTests: index + 1 };
    }
    return { status: 'survived', nrOfTests: tests.length };
  }
}

export const strykerPlugins = [{ kind: 'TestRunner', name: 'in-process', injectableClass: InProcessRunner }];
export const strykerValidationSchema = { properties: { inProcess: { type: 'object' } } };
