import { describe, expect, it } from 'vitest';
import { createPawl } from '../../src/index.ts';

describe.each([
  ['app_production', 'PAWL_INVALID_ARGUMENT'],
  ['redis://127.0.0.1:1?prefix=staging', 'PAWL_INVALID_ARGUMENT'],
  ['./missing-folder/locks.db', 'PAWL_STORE_UNUSABLE'],
])('a lazy client for %s', (where, code) => {
  it('C5, C7: fails for good, even with failOpen, and logs one error', async () => {
    const entries = [];
    await using pawl = createPawl(where, { log: (entry) => entries.push(entry) });
    const flight = { read: () => undefined, compute: () => 'computed', failOpen: true };
    await expect(pawl.singleFlight('a', flight)).rejects.toMatchObject({ code, retryable: false });
    await expect(pawl.oncePer('a', { everyMs: 60_000 }, () => {})).rejects.toMatchObject({ code });
    expect(entries).toMatchObject([{ level: 'error', event: 'storeUnavailable', code }]);
  });
});
