import type { JsonTestResults } from 'vitest/node';
import type { Suite } from './suites.ts';

/** Lists what should have run but didn't. Vitest also succeeds if a test was skipped, or if a title no longer matches any test. */
export function findOmissions(suites: readonly Suite[], { testResults }: JsonTestResults): string[] {
  return suites.flatMap(([file, title]) => {
    const tests = testResults
      .filter(({ name }) => name.endsWith(file))
      .flatMap(({ assertionResults }) => assertionResults)
      .filter(({ fullName }) => new RegExp(title).test(fullName));
    if (tests.length === 0) return [`${file} has no test that matches "${title}"`];
    return tests
      .filter(({ status }) => status !== 'passed' && status !== 'failed')
      .map(({ fullName }) => `${file} skipped "${fullName}"`);
  });
}
