import { createHmac, createSecretKey, generateKeyPairSync, randomBytes } from 'node:crypto';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { memoryFence } from '../../src/fences/http/index.ts';
import type { SequencerRules } from '../../src/fences/index.ts';
import { type Sequencer, signSequencer, verifySequencer } from '../../src/fences/sequencer.ts';

const bytes = randomBytes(32);
const key = createSecretKey(bytes);

/** Makes a sequencer (a signed token) with any fields, as a faulty service could do. Its signature is valid. */
function signed(fields: unknown, version = 'pawl1'): string {
  const payload = `${version}.${Buffer.from(JSON.stringify(fields)).toString('base64url')}`;
  return `${payload}.${createHmac('sha256', bytes).update(payload).digest('base64url')}`;
}

function sequencer(part: Partial<Sequencer>): Sequencer {
  return { lock: 'x', mode: 'exclusive', slot: 0, token: 5n, ...part };
}

describe('a sequencer', () => {
  it('can be verified with either key of a pair, but signed only with the private one', () => {
    const { privateKey, publicKey } = generateKeyPairSync('ed25519');
    const text = signSequencer(privateKey, sequencer({}));
    expect(verifySequencer(privateKey, text)).toEqual(verifySequencer(publicKey, text));
    expect(() => signSequencer(publicKey, sequencer({}))).toThrow(
      expect.objectContaining({ code: 'PAWL_FENCE_USAGE' }),
    );
  });

  it('can be verified against a list of keys, to allow key rotation', () => {
    const other = createSecretKey(randomBytes(32));
    const text = signSequencer(other, sequencer({}));
    expect(verifySequencer([key, other], text).token).toBe(5n);
    expect(() => verifySequencer([key], text)).toThrow(
      expect.objectContaining({ code: 'PAWL_INVALID_SEQUENCER' }),
    );
    expect(() => verifySequencer([], text)).toThrow(expect.objectContaining({ code: 'PAWL_FENCE_USAGE' }));
  });

  it.each([
    ['no list', { lock: 'x' }],
    ['nothing', []],
    ['no lock', ['', 'exclusive', 0, '5']],
    ['a lock that is none', [5, 'exclusive', 0, '5']],
    ['half a surrogate', ['\ud800', 'exclusive', 0, '5']],
    ['another mode', ['x', 'both', 0, '5']],
    ['a slot below 0', ['x', 'exclusive', -1, '5']],
    ['half a slot', ['x', 'exclusive', 0.5, '5']],
    ['a token as a number', ['x', 'exclusive', 0, 5]],
    ['a token of nothing', ['x', 'exclusive', 0, '']],
    ['an end that is none', ['x', 'exclusive', 0, '5', 'soon']],
  ])('is rejected despite a valid signature if its payload has %s', (_what, fields) => {
    expect(() => verifySequencer(key, signed(fields))).toThrow(
      expect.objectContaining({
        code: 'PAWL_INVALID_SEQUENCER',
        message: expect.stringContaining('its signature is valid, but its content is not'),
      }),
    );
    expect(verifySequencer(key, signed(['x', 'shared', 3, '5'])).slot).toBe(3);
  });

  it.each([
    ['has another version', signed(['x', 'exclusive', 0, '5'], 'pawl2')],
    ['is too long', signed(['x'.repeat(4096), 'exclusive', 0, '5'])],
  ])('is rejected despite a valid signature if it %s', (_what, text) => {
    expect(() => verifySequencer(key, text)).toThrow('it does not have the format of a sequencer');
  });

  it('with expiresAt is rejected from that time on, or if no clock is given', () => {
    const text = signSequencer(key, sequencer({ expiresAt: 1000 }));
    expect(verifySequencer(key, text, { nowMs: 999 }).token).toBe(5n);
    for (const [nowMs, messagePart] of [
      [1000, 'it has expired'],
      [undefined, 'no clock was given'],
    ] as const)
      expect(() => verifySequencer(key, text, { nowMs })).toThrow(messagePart);
  });

  const isAccepted = (resource: string, part: Partial<Sequencer>, accepts?: SequencerRules['accepts']) => {
    try {
      memoryFence({ sequencer: { keys: key, accepts } }).raise(resource, signSequencer(key, sequencer(part)));
      return true;
    } catch (error) {
      expect(error).toMatchObject({ code: 'PAWL_INVALID_SEQUENCER' });
      return false;
    }
  };

  it('S7: is valid by default only for the resource named like its lock, and not for other semaphore slots', async () => {
    expect(isAccepted('x', {})).toBe(true);
    expect(isAccepted('x', { slot: 2, mode: 'shared' })).toBe(true);
    expect(isAccepted('x', { slot: 2 })).toBe(false);
    expect(isAccepted('y', {})).toBe(false);
    expect(isAccepted('permit 1 of pool', { lock: 'permit 1 of pool' })).toBe(false);
    const name = fc.constantFrom('x', 'x#0', 'x#1', 'x#1#1', '#1', 'x:1', 'x/1', '1');
    const holder = fc.record({
      lock: name,
      mode: fc.constantFrom('exclusive' as const, 'shared' as const),
      slot: fc.integer({ min: 0, max: 2 }),
    });
    await fc.assert(
      fc.property(holder, name, (part, resource) => {
        if (part.lock !== resource) expect(isAccepted(resource, part)).toBe(false);
      }),
    );
  });

  it('S7: of a semaphore permit is valid only for the resource that "accepts" allows (docs/reference/fences-by-hand.md)', () => {
    const accepts: SequencerRules['accepts'] = ({ lock, slot }, resource) =>
      resource === `permit ${slot} of ${lock}`;
    expect(isAccepted('permit 2 of x', { slot: 2 }, accepts)).toBe(true);
    expect(isAccepted('permit 1 of x', { slot: 2 }, accepts)).toBe(false);
    expect(isAccepted('x', { slot: 0 }, accepts)).toBe(false);
  });
});
