import { createSecretKey, generateKeyPairSync, type KeyObject, randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import * as fc from 'fast-check';
import { describe, expect, it, onTestFinished } from 'vitest';
import { fileFence } from '../../src/fences/files/index.ts';
import { memoryFence } from '../../src/fences/http/index.ts';
import { type Bearer, type BearerRules, Fence, MAX_TOKEN } from '../../src/fences/index.ts';
import { type Sequencer, signSequencer, verifySequencer } from '../../src/fences/sequencer.ts';
import { sqliteFence } from '../../src/fences/sqlite/index.ts';

function temporaryFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), 'pawl-sequencer-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  return folder;
}

const secret = () => createSecretKey(randomBytes(32));
const pair = () => {
  const { privateKey, publicKey } = generateKeyPairSync('ed25519');
  return [privateKey, publicKey] as const;
};
const kinds: [string, () => readonly [sign: KeyObject, verify: KeyObject]][] = [
  [
    'HMAC-SHA256',
    () => {
      const key = secret();
      return [key, key];
    },
  ],
  ['Ed25519', pair],
];
const sequencer: Sequencer = { lock: 'account:1', mode: 'exclusive', slot: 0, token: 42n };
const invalid = expect.objectContaining({ code: 'PAWL_INVALID_SEQUENCER' });
const usage = expect.objectContaining({ code: 'PAWL_FENCE_USAGE' });

describe.each(kinds)('a sequencer signed by %s', (_kind, keys) => {
  const [sign, verify] = keys();

  it('round-trips any fields, using only characters that are safe in a header', async () => {
    const all = fc.record({
      lock: fc.string({ unit: 'grapheme', minLength: 1, maxLength: 60 }),
      mode: fc.constantFrom('exclusive' as const, 'shared' as const),
      slot: fc.integer({ min: 0, max: 1000 }),
      token: fc.bigInt({ min: 1n, max: MAX_TOKEN }),
      expiresAt: fc.option(fc.integer({ min: 1, max: 2 ** 45 }), { nil: undefined }),
    });
    await fc.assert(
      fc.property(all, (given) => {
        const text = signSequencer(sign, given);
        expect(text).toMatch(/^[\w.-]+$/);
        expect(verifySequencer(verify, text, { nowMs: 0 })).toEqual(given);
      }),
      { numRuns: 60 },
    );
  });

  it('is rejected if any character is changed, removed or added', () => {
    const text = signSequencer(sign, sequencer);
    for (let at = 0; at < text.length; at += 1) {
      for (const other of ['A', 'B', 'Q', 'g', 'w', '_', '-', '.', '=', ' ', 'é']) {
        if (text[at] === other) continue;
        expect(() => verifySequencer(verify, text.slice(0, at) + other + text.slice(at + 1))).toThrow(
          invalid,
        );
        expect(() => verifySequencer(verify, text.slice(0, at) + other + text.slice(at))).toThrow(invalid);
      }
      expect(() => verifySequencer(verify, text.slice(0, at) + text.slice(at + 1))).toThrow(invalid);
    }
    expect(() => verifySequencer(verify, `${text}=`)).toThrow(invalid);
    expect(() => verifySequencer(verify, `${text}.`)).toThrow(invalid);
  });

  it('is accepted only if one of the given keys signed it', () => {
    const text = signSequencer(sign, sequencer);
    const others = kinds.map(([, make]) => make()[1]);
    for (const other of others) expect(() => verifySequencer(other, text)).toThrow(invalid);
    expect(() => verifySequencer(others, text)).toThrow(invalid);
    expect(verifySequencer([...others, verify], text)).toEqual(sequencer);
  });

  it('is rejected once it has expired, or if there is no clock to check its expiry', () => {
    const text = signSequencer(sign, { ...sequencer, expiresAt: 1000 });
    expect(verifySequencer(verify, text, { nowMs: 999 }).token).toBe(42n);
    expect(() => verifySequencer(verify, text, { nowMs: 1000 })).toThrow(/expired/);
    expect(() => verifySequencer(verify, text)).toThrow(/clock/);
  });
});

describe('signing and verifying sequencers', () => {
  it('rejects keys that are too short or of the wrong type', () => {
    const rsa = generateKeyPairSync('rsa', { modulusLength: 1024 });
    for (const key of [createSecretKey(randomBytes(31)), rsa.privateKey, pair()[1], undefined, 'key']) {
      expect(() => signSequencer(key as KeyObject, sequencer)).toThrow(usage);
    }
    const text = signSequencer(secret(), sequencer);
    for (const keys of [[], createSecretKey(randomBytes(31)), rsa.publicKey, [undefined]]) {
      expect(() => verifySequencer(keys as KeyObject, text)).toThrow(usage);
    }
  });

  it.each([
    ['no name', { lock: '' }],
    ['another mode', { mode: 'both' }],
    ['a slot below 0', { slot: -1 }],
    ['a number as token', { token: 42 }],
    ['no token', { token: 0n }],
    ['a part of a ms', { expiresAt: 1.5 }],
    ['a name that fits in no header', { lock: 'x'.repeat(5000) }],
  ])('signSequencer rejects a sequencer with %s', (_what, wrong) => {
    expect(() => signSequencer(secret(), { ...sequencer, ...wrong } as Sequencer)).toThrow(usage);
  });

  it.each([undefined, null, 5, '', 'pawl1', 'pawl1..', 'pawl2.e30.e30', 'x'.repeat(5000)])(
    'verifySequencer rejects the malformed input %j',
    (text) => {
      expect(() => verifySequencer(secret(), text as string)).toThrow(invalid);
    },
  );
});

const key = secret();
const fences: [string, (rules: BearerRules) => (resource: string, bearer: Bearer) => unknown][] = [
  [
    'in memory',
    (rules) => {
      const fence = new Fence('account:1', rules);
      return (_resource, bearer) => fence.raise(bearer);
    },
  ],
  ['in SQLite', (rules) => sqliteFence(new DatabaseSync(':memory:'), rules).raise],
  ['for HTTP, in memory', (rules) => memoryFence(rules).raise],
  [
    'around a file',
    (rules) => {
      const own = mkdtempSync(join(temporaryFolder(), 'fence-'));
      return (resource, bearer) => fileFence(join(own, resource), rules).raise(bearer);
    },
  ],
];

describe.each(fences)('a fence %s', (_where, make) => {
  const signed = (token: bigint, more: Partial<Sequencer> = {}) =>
    signSequencer(key, { ...sequencer, token, ...more });
  /** The error code of `act`. Some fences throw the error, and others return a promise that rejects. */
  const code = async (act: () => unknown) => {
    try {
      await act();
      return 'accepted';
    } catch (error) {
      return (error as { code?: string }).code;
    }
  };

  it('S7: compares sequencers and plain tokens against the same highest token', async () => {
    const raise = make({ sequencer: { keys: key } });
    expect(await code(() => raise('account:1', signed(5n)))).toBe('accepted');
    expect(await code(() => raise('account:1', signed(4n)))).toBe('PAWL_STALE_TOKEN');
    expect(await code(() => raise('account:1', 4n))).toBe('PAWL_STALE_TOKEN');
    expect(await code(() => raise('account:1', { token: 1n, sequencer: signed(6n) }))).toBe('accepted');
    expect(await code(() => raise('account:1', 5n))).toBe('PAWL_STALE_TOKEN');
    expect(await code(() => raise('account:1', 6n))).toBe('accepted');
    expect(await code(() => raise('account:1', 'pawl1.7'))).toBe('PAWL_INVALID_SEQUENCER');
  });

  it('rejects a sequencer for another lock or permit, unless accepts returns true', async () => {
    const raise = make({ sequencer: { keys: key } });
    expect(await code(() => raise('account:1', signed(5n, { lock: 'account:2' })))).toBe(
      'PAWL_INVALID_SEQUENCER',
    );
    expect(await code(() => raise('account:1', signed(5n, { slot: 1 })))).toBe('PAWL_INVALID_SEQUENCER');
    expect(await code(() => raise('account:1', signed(5n, { slot: 1, mode: 'shared' })))).toBe('accepted');
    const raiseWithAccepts = make({
      sequencer: { keys: key, accepts: ({ lock }) => lock === 'all accounts' },
    });
    expect(await code(() => raiseWithAccepts('account:1', signed(5n, { lock: 'all accounts' })))).toBe(
      'accepted',
    );
    expect(await code(() => raiseWithAccepts('account:1', signed(5n)))).toBe('PAWL_INVALID_SEQUENCER');
    const promises = make({ sequencer: { keys: key, accepts: (async () => false) as never } });
    expect(await code(() => promises('account:1', signed(5n)))).toBe('PAWL_INVALID_SEQUENCER');
  });

  it('rejects expired sequencers, and unsigned tokens if a signature is required (docs/reference/fences-by-hand.md)', async () => {
    const clock = { wallMs: () => 1000 };
    const raise = make({ sequencer: { keys: key, required: true, clock } });
    expect(await code(() => raise('account:1', 5n))).toBe('PAWL_INVALID_SEQUENCER');
    expect(await code(() => raise('account:1', { token: 5n }))).toBe('PAWL_INVALID_SEQUENCER');
    expect(await code(() => raise('account:1', undefined))).toBe('PAWL_MISSING_TOKEN');
    expect(await code(() => raise('account:1', signed(5n, { expiresAt: 1000 })))).toBe(
      'PAWL_INVALID_SEQUENCER',
    );
    expect(await code(() => raise('account:1', signed(5n, { expiresAt: 1001 })))).toBe('accepted');
  });

  it('S7: applies maxJump to unsigned tokens, but not to signed ones', async () => {
    const raise = make({ maxJump: 1000n, sequencer: { keys: key } });
    expect(await code(() => raise('account:1', MAX_TOKEN))).toBe('PAWL_TOKEN_JUMP');
    expect(await code(() => raise('account:1', 1000n))).toBe('accepted');
    expect(await code(() => raise('account:1', 2001n))).toBe('PAWL_TOKEN_JUMP');
    expect(await code(() => raise('account:1', 2000n))).toBe('accepted');
    expect(await code(() => raise('account:1', 1999n))).toBe('PAWL_STALE_TOKEN');
    expect(await code(() => raise('account:1', signed(5000n)))).toBe('accepted');
    expect(await code(() => raise('account:1', 6000n))).toBe('accepted');
  });

  it('rejects a sequencer if it has no keys', async () => {
    const raise = make({});
    expect(await code(() => raise('account:1', signed(5n)))).toBe('PAWL_INVALID_TOKEN');
  });

  it('rejects an invalid maxJump and an empty list of keys', () => {
    for (const maxJump of [0n, -1n, 5, MAX_TOKEN + 1n]) {
      expect(() => make({ maxJump: maxJump as bigint })('account:1', 1n)).toThrow(usage);
    }
    expect(() => make({ sequencer: { keys: [] } })('account:1', 1n)).toThrow(usage);
  });
});
