import { createHmac, createPublicKey, type KeyObject, sign, timingSafeEqual, verify } from 'node:crypto';
import { FenceUsageError, InvalidSequencerError } from '../errors/fence-errors.ts';
import { checkFenceOptions } from '../errors/unknown-option.ts';
import { isToken, parseToken } from '../tokens/token.ts';
import type { SignedToken } from './bearer.ts';
import type { Sequencer, SequencerKeys } from './sequencer-types.ts';

export type { Sequencer, SequencerKeys };

/** The version of the format, at the start of each signed token. */
const PREFIX = 'pawl1';
const MAX_LENGTH = 4096;
const MIN_SECRET_BYTES = 32;

/**
 * Signs a token so that a resource can verify it.
 *
 * @param key an Ed25519 private key, or an HMAC-SHA256 secret of at least 32 bytes from `createSecretKey`. With Ed25519,
 *   resources need only the public key. With a secret, every resource could also sign tokens.
 * @returns a string of letters, digits, `-`, `_` and `.`, which is safe to send in an HTTP header.
 * @throws FenceUsageError if the key or the sequencer is invalid.
 */
export function signSequencer(key: KeyObject, sequencer: Sequencer): SignedToken {
  const { lock, mode, slot, token, expiresAt } = sequencer;
  if (!isSequencer(sequencer)) {
    throw new FenceUsageError(
      String(lock),
      'A sequencer needs a lock, a mode ("exclusive" or "shared"), a slot from 0 and a token. expiresAt, if set, is a whole number of ms.',
    );
  }
  const fields = [lock, mode, slot, token.toString(), ...(expiresAt === undefined ? [] : [expiresAt])];
  const signed = `${PREFIX}.${Buffer.from(JSON.stringify(fields)).toString('base64url')}` as const;
  const text = `${signed}.${signatureOf(key, signed).toString('base64url')}` as const;
  if (text.length > MAX_LENGTH)
    throw new FenceUsageError(lock, 'The name of the lock is too long for a sequencer.');
  return text;
}

/**
 * Parses a signed token and verifies its signature.
 *
 * @param keys secrets or Ed25519 public keys. The signature must match one of them.
 * @param options `nowMs` is the current time, in ms since 1970. Without it, any signed token that has an expiry time is rejected.
 *   `resource` is a name to use in error messages.
 * @throws InvalidSequencerError if the signed token is invalid or has expired.
 * @throws FenceUsageError if a key is invalid.
 */
export function verifySequencer(
  keys: SequencerKeys,
  text: string,
  options: { readonly nowMs?: number | undefined; readonly resource?: string | undefined } = {},
): Sequencer {
  checkFenceOptions('sequencer', options, { nowMs: 'number', resource: 'string' });
  const { resource = 'the verifier', nowMs } = options;
  const invalid = (reason: string) => new InvalidSequencerError(resource, reason);
  const [signed, fields, signature] = split(text) ?? [];
  if (signed === undefined || fields === undefined || signature === undefined) {
    throw invalid('it does not have the format of a sequencer');
  }
  const all = checkKeys(keys);
  if (!all.some((key) => isSignedBy(key, signed, signature))) {
    throw invalid('its signature matches none of the known keys');
  }
  const sequencer = readFields(fields);
  if (sequencer === undefined) throw invalid('its signature is valid, but its content is not');
  if (sequencer.expiresAt !== undefined) {
    if (nowMs === undefined) throw invalid('it expires, but no clock was given');
    if (nowMs >= sequencer.expiresAt) throw invalid('it has expired');
  }
  return sequencer;
}

/**
 * Validates the keys that verify signed tokens, and returns them as a list.
 *
 * @throws FenceUsageError if there is no key, or a key is neither an Ed25519 key nor a secret of at least 32 bytes
 */
export function checkKeys(keys: SequencerKeys): readonly KeyObject[] {
  const all = Array.isArray(keys) ? (keys as readonly KeyObject[]) : [keys as KeyObject];
  if (all.length === 0) throw wrongKey();
  for (const key of all) checkKey(key);
  return all;
}

function checkKey(key: KeyObject): void {
  const fits =
    typeof key === 'object' && key !== null && key.type === 'secret'
      ? (key.symmetricKeySize ?? 0) >= MIN_SECRET_BYTES
      : key?.asymmetricKeyType === 'ed25519';
  if (!fits) throw wrongKey();
}

function wrongKey(): FenceUsageError {
  return new FenceUsageError(
    'sequencer',
    `The keys for sequencers must each be a KeyObject: a secret of at least ${MIN_SECRET_BYTES} bytes, or an Ed25519 key.`,
  );
}

function signatureOf(key: KeyObject, signed: string): Buffer {
  checkKey(key);
  if (key.type === 'secret') return createHmac('sha256', key).update(signed).digest();
  if (key.type === 'private') return sign(null, Buffer.from(signed), key);
  throw new FenceUsageError('sequencer', 'A public key cannot sign a sequencer. Pass the private key.');
}

function isSignedBy(key: KeyObject, signed: string, signature: Buffer): boolean {
  if (key.type === 'secret') {
    const expected = signatureOf(key, signed);
    return expected.length === signature.length && timingSafeEqual(expected, signature);
  }
  const publicKey = key.type === 'private' ? createPublicKey(key) : key;
  return verify(null, Buffer.from(signed), publicKey, signature);
}

function split(text: unknown): [signed: string, fields: Buffer, signature: Buffer] | undefined {
  if (typeof text !== 'string' || text.length > MAX_LENGTH) return undefined;
  const [prefix, payload = '', signature = '', ...rest] = text.split('.');
  if (prefix !== PREFIX || rest.length > 0) return undefined;
  const bytes = bytesOf(signature);
  const fields = bytesOf(payload);
  return bytes && fields && [`${prefix}.${payload}`, fields, bytes];
}

/** Decodes base64url. Different texts can mean the same bytes, so this accepts only the text that an encoder would write. */
function bytesOf(text: string): Buffer | undefined {
  const bytes = Buffer.from(text, 'base64url');
  return bytes.toString('base64url') === text ? bytes : undefined;
}

function readFields(bytes: Buffer): Sequencer | undefined {
  try {
    const [lock, mode, slot, token, expiresAt] = JSON.parse(bytes.toString());
    const sequencer = { lock, mode, slot, token: parseToken(token), expiresAt };
    return isSequencer(sequencer) ? sequencer : undefined;
  } catch {
    return undefined;
  }
}

function isSequencer(value: { readonly [K in keyof Sequencer]?: unknown }): value is Sequencer {
  return (
    typeof value.lock === 'string' &&
    value.lock !== '' &&
    value.lock.isWellFormed() &&
    (value.mode === 'exclusive' || value.mode === 'shared') &&
    Number.isSafeInteger(value.slot) &&
    (value.slot as number) >= 0 &&
    isToken(value.token) &&
    (value.expiresAt === undefined || Number.isSafeInteger(value.expiresAt))
  );
}
