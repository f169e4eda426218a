import { expect, it } from 'vitest';
import { versionWarning } from '../../../src/engines/etcd/findings.ts';

it.each(['3.4.0', '3.4.30', '3.5.0-rc.1', '3.5.9', '3.5.12'])(
  'C1: warns about etcd %s, unless it has only one member',
  (version) => {
    expect(versionWarning(version, 3)).toContain('two holders');
    expect(versionWarning(version, undefined)).toContain('two holders');
    expect(versionWarning(version, 1)).toBeNull();
  },
);

it.each(['3.4.31', '3.5.13', '3.5.100', '3.6.0', '4.4.0'])(
  "doesn't warn about a cluster of etcd %s",
  (version) => {
    expect(versionWarning(version, 3)).toBeNull();
  },
);

it('warns that etcd 3.3 is unsupported', () => {
  expect(versionWarning('3.3.27', 1)).toContain('older than 3.4');
});
