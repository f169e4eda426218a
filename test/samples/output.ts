import { expect } from 'vitest';

/** Fails if a sample built a lock name or a key from a missing value. A sample may catch that error, and only log it. */
export function expectNoSuspiciousName(output: string): void {
  expect(output).not.toMatch(/allowAnyName|allowAnyKey/);
}
