/** Mutates the server's code that decides when an HTTP acquire ends. Its tests use real sockets, so they get a run of their own. */

import leases from './leases.config.js';

export default {
  ...leases,
  mutate: ['src/server/http/long-polls.ts'],
  inProcess: {
    files: [
      'test/server/long-polls.test.ts',
      'test/server/http-late-messages.test.ts',
      'test/server/hung-up-callers.test.ts',
      'test/server/timeouts.test.ts',
      'test/server/stopping.test.ts',
      'test/server/limit-accounting.test.ts',
      'test/server/repeated-elsewhere.test.ts',
      'test/server/http-two-calls.test.ts',
      'test/server/http-retries.test.ts',
      'test/server/ticks.test.ts',
      'test/server/http-overload.test.ts',
      'test/server/abandoned-ticks.test.ts',
      'test/server/http.test.ts',
    ],
    // These tests are slow, or use an earlier release.
    skip: [
      'the server %s',
      'ten grants in a row',
      'discarded grants of jobs',
      'ticks on %s',
      '0.1.0',
      'of release %s',
    ],
  },
  incrementalFile: 'coverage/mutation/long-polls.json',
  htmlReporter: { fileName: 'coverage/mutation/long-polls.html' },
  thresholds: { high: 90, low: 80, break: 69 },
};
