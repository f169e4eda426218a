import { execFileSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { it } from 'vitest';
import { havePackage, works } from '../support/servers/server-tools.ts';

// This is a long test, because Debian's package of Prometheus is large.
const havePromtool = havePackage('prometheus', () => works('promtool', ['--version']));

it.skipIf(!havePromtool)('Prometheus accepts alerts.yaml', () => {
  execFileSync('promtool', [
    'check',
    'rules',
    fileURLToPath(new URL('../../deploy/alerts.yaml', import.meta.url)),
  ]);
});

it.skipIf(!havePromtool)(
  'each alert fires when it should, once for all servers of a store, and never for a healthy one',
  () => {
    execFileSync('promtool', [
      'test',
      'rules',
      fileURLToPath(new URL('./alerts.test.yaml', import.meta.url)),
    ]);
  },
);
