/** Mutates the client's sessions. Nearly every test runs this code, so a survivor would take too long with all tests of leases. */

import { globSync } from 'node:fs';
import leases from './leases.config.js';

export default {
  ...leases,
  mutate: ['src/leases/sessions/*.ts'],
  inProcess: {
    files: globSync([
      'test/leases/{acquire,finish,given-up,handover,interruptions,lease,reconciling,repeating,retry-ids,time-limits,with-lock}.test.ts',
      'test/client/{closing,drain,events,idleness,log}.test.ts',
      'test/recipes/job-closing.test.ts',
      'test/server/{late-cancels,lost-events,reconnecting}.test.ts',
    ]).sort(),
    skip: leases.inProcess.skip,
  },
  incrementalFile: 'coverage/mutation/sessions.json',
  htmlReporter: { fileName: 'coverage/mutation/sessions.html' },
  thresholds: { high: 90, low: 80, break: 75 },
};
