/** Mutates the client's code that decides when a request, a job or a flight begins and ends. */

import { globSync } from 'node:fs';
import core from './core.config.js';

export default {
  ...core,
  mutate: ['src/leases/requests/*.ts', 'src/recipes/{jobs,flights}/**/*.ts'],
  // Nearly all strings in these files are messages, or are compared in a condition, which has mutants of its own.
  mutator: { excludedMutations: ['StringLiteral'] },
  inProcess: {
    // Each survivor runs every test that reaches it, so this leaves out the files that are slow or mostly test other code.
    files: globSync([
      'test/leases/!(fenced-transaction|rejected-writes|store-behind|oldest-token|hold-until-end|verdict|overload|paced-joins|mass-timeouts|long-wait|*.long).test.ts',
      'test/recipes/!(election|spread|*.long).test.ts',
      'test/client/{advice,bad-arguments,closing,defaults,drain,events,idleness,log}.test.ts',
      'test/server/{late-cancels,lost-events,reconnecting}.test.ts',
      'test/failure-catalog/{queues,renewals,zombies}.test.ts',
    ]).sort(),
    skip: [
      // These tests run the garbage collector, or are slow for other reasons.
      'in memory',
      'garbage-collected',
      'trims the history',
      'an abort at any moment leaves',
      '500 waiters',
      'cannot deadlock in whatever order',
      'whatever the delays',
      'leaves no timers and no entries',
      '60 distant instances',
      'however many locks come and go',
      'for any phase',
      'spends each input once',
      'the holder died after recording',
      'remembers a spent input indefinitely',
      'several pages',
      'a release that races with',
      '500 lost leases',
      '600 lock cycles',
      'at random moments',
      'beyond requestsInFlight',
      // This test needs Vitest's own runner.
      'names the holder and its expiry',
    ],
  },
  testRunnerNodeArgs: ['--no-warnings'],
  // The tests of the libraries leave `generated` behind, a link to a folder, which Stryker can't copy.
  ignorePatterns: ['/*', '!/package.json', '!/src', '!/dashboard', '!/test', 'generated'],
  incrementalFile: 'coverage/mutation/leases.json',
  htmlReporter: { fileName: 'coverage/mutation/leases.html' },
  thresholds: { high: 90, low: 85, break: 84 },
};
