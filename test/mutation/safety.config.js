/** Mutates the code outside `core` that decides who may make a call, which token is accepted and whether an operation runs. */

import { readFileSync } from 'node:fs';
import core from './core.config.js';

/** The lines of a file that match `pattern`, for a file that mixes permission checks with other work. */
function linesOf(file, pattern) {
  const lines = readFileSync(file, 'utf8').split('\n');
  return lines.flatMap((line, i) => (pattern.test(line) ? [`${file}:${i + 1}-${i + 1}`] : []));
}

export default {
  ...core,
  mutate: [
    'src/server/{authenticator,principal,exported-leases,http/origin}.ts',
    ...linesOf('src/server/call-handler.ts', /principal\.(require|may|owns|checkValid)|exported\./),
    ...linesOf('src/server/http/router.ts', /[iI]dentify\(|checkOrigin\(|isApi =/),
    'src/fences/{sequencer,bearer,fence}.ts',
    'src/fences/http/{gate,header,memory-fence,node,fastify,hono,response-end}.ts',
    'src/once/{once,options,start,memory/store}.ts',
  ],
  // Nearly all strings in these files are messages.
  mutator: { excludedMutations: ['StringLiteral'] },
  inProcess: {
    // The fastest come first, because the first failure ends a mutant's run.
    files: [
      'test/fences/fence.test.ts',
      'test/fences/http/gate.test.ts',
      'test/fences/rules.test.ts',
      'test/fences/sequencer-fields.test.ts',
      'test/fences/sequencer.test.ts',
      'test/once/once-arguments.test.ts',
      'test/once/once-decisions.test.ts',
      'test/once/once-operations.test.ts',
      'test/once/once-stores.test.ts',
      'test/fences/http/http.test.ts',
      'test/fences/http/http-response-end.test.ts',
      'test/fences/http/node-http.test.ts',
      'test/fences/http/http-streamed.test.ts',
      'test/server/identity.test.ts',
      'test/server/permissions.test.ts',
      'test/server/auth.test.ts',
    ],
    skip: [
      // A mutant could make these tests listen on a public address.
      'serve > ',
      // Pawl prints each warning only once in a process, so these tests pass only once.
      'warns once',
      'if JSON would silently change it',
      // These tests are slow.
      'if another process is writing',
      'with random concurrent requests',
      "hides a lock's holders",
    ],
  },
  testRunnerNodeArgs: ['--no-warnings'],
  concurrency: 1,
  ignorePatterns: [
    '/*',
    '!/package.json',
    '!/src',
    '!/dashboard',
    '!/docs',
    '!/test',
    '/test/*',
    '!/test/fences',
    '!/test/server',
    '!/test/support',
  ],
  incrementalFile: 'coverage/mutation/safety.json',
  htmlReporter: { fileName: 'coverage/mutation/safety.html' },
  thresholds: { high: 95, low: 90, break: 90 },
};
