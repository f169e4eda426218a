import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { PREVIOUS_VERSION, ROOT } from './release.ts';

/** Where a break must be named, for the messages of the tests. */
export const NEW_ENTRY = `the entry of CHANGELOG.md above "## ${PREVIOUS_VERSION}"`;

/** Whether the changelog has `name` in backticks since the previous release, alone or as a part of longer code. */
export function changelogNames(name: string): boolean {
  const [entry] = readFileSync(join(ROOT, 'CHANGELOG.md'), 'utf8').split(`\n## ${PREVIOUS_VERSION}\n`);
  const whole = new RegExp(`(?<![\\w-])${RegExp.escape(name)}(?![\\w-])`);
  return (entry.match(/`[^`\n]+`/g) ?? []).some((code) => whole.test(code));
}
