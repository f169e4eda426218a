import { expect, it } from 'vitest';
import { versionWarning } from '../../../src/engines/etcd/findings.ts';

it.each([
  ['3.4.0', '3.4.31'],
  ['3.4.30', '3.4.31'],
  ['3.5.0-rc.1', '3.5.13'],
  ['3.5.9', '3.5.13'],
  ['3.5.12', '3.5.13'],
])('C1: warns about a cluster of etcd %s, and recommends %s', (version, fixed) => {
  for (const members of [3, undefined])
    expect(versionWarning(version, members)).toContain(`two holders. Upgrade to ${fixed} `);
});

it.each([
  ['3.4.3', '3.4.21'],
  ['3.4.20', '3.4.21'],
  ['3.5.0-rc.1', '3.5.5'],
  ['3.5.4', '3.5.5'],
])('S9: warns about a single member of etcd %s, and recommends %s', (version, fixed) => {
  expect(versionWarning(version, 1)).toContain(
    `crashes just after a grant, a lock can have two holders. Upgrade to ${fixed} `,
  );
});

it.each(['3.4.21', '3.4.30', '3.5.5', '3.5.12', '3.6.0'])(
  "doesn't warn about a single member of etcd %s",
  (version) => {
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
