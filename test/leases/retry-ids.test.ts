import { describe, expect, it } from 'vitest';
import { EngineUnavailableError } from '../../src/errors/index.ts';
import { RetryIds } from '../../src/leases/sessions/retry-ids.ts';

const cancelOf = (request) => ({ method: 'cancel', session: 's', request, names: ['x'], orphaned: false });
const fails = (outcome) => Promise.reject(new EngineUnavailableError('No response.', outcome));
const ignore = () => {};

describe("the store's ID for a retry", () => {
  it.each([
    ['has a response', () => Promise.resolve(), true],
    ['was never sent', () => fails('definite'), true],
    ['has timed out', () => fails('indefinite'), false],
    ['is in flight', () => new Promise(ignore), false],
  ])("S2: is the user's own only if no cancel can still arrive: the cancel %s", async (_, send, isSame) => {
    const ids = new RetryIds();
    ids.noteCancel(cancelOf('r'), send());
    await Promise.resolve();
    expect(ids.beginAttempt('r', ignore) === 'r').toBe(isSame);
  });

  it('S2: is new if only one of two cancels has a response', async () => {
    const ids = new RetryIds();
    ids.noteCancel(cancelOf('r'), fails('indefinite'));
    ids.noteCancel(cancelOf('r'), Promise.resolve());
    await Promise.resolve();
    expect(ids.beginAttempt('r', ignore)).not.toBe('r');
  });

  it('S2: is new once a full session has forgotten its cancels', () => {
    const ids = new RetryIds();
    ids.noteCancel(cancelOf('r'), new Promise(ignore));
    ids.forget();
    expect(ids.userIdOf(ids.beginAttempt('r', ignore))).toBe('r');
    expect(ids.storeIdOf('r')).not.toBe('r');
  });

  it('S5: is rejected for a finished ID, unless the store has accepted that ID since', () => {
    const ids = new RetryIds();
    ids.noteFinished('r', 'broken');
    ids.noteCancel(cancelOf('r'), new Promise(ignore));
    expect(() => ids.beginAttempt('r', ignore)).toThrow('"r" is finished (broken)');
    ids.noteAccepted('r');
    expect(ids.beginAttempt('r', ignore)).not.toBe('r');
  });
});
