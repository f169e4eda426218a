/**
 * Reads certificates and keys in PEM. OpenSSL alone is too tolerant: it skips what it cannot read, and without a certificate of
 * an authority, Node trusts all public authorities.
 *
 * `subject` names the option or the file in errors. No error shows the content.
 */

import { createPrivateKey, createSecretKey, type KeyObject, X509Certificate } from 'node:crypto';
import { InvalidArgumentError } from '../errors/index.ts';
import { decodeText, linesOf } from './text.ts';

/** @returns all certificates as PEM. @throws InvalidArgumentError unless there is one at least, and all can be read. */
export function readCertificates(subject: string, bytes: Buffer): string {
  const text = bytes.toString();
  const blocks = pemBlocks(text).filter((block) => /^.*CERTIFICATE-----/.test(block));
  const createError = (what: string) => new InvalidArgumentError(subject, 'certificates in PEM', what);
  if (blocks.length === 0) throw createError(contentOf(text));
  const damaged = blocks.findIndex((block) => attempt(() => new X509Certificate(block)) === undefined);
  if (damaged >= 0) throw createError(`damaged in certificate ${damaged + 1}`);
  return blocks.join('');
}

/** @returns the key as PEM. @throws InvalidArgumentError unless it is the private key of the first of `certificates`. */
export function readKeyOf(subject: string, bytes: Buffer, certificates: string): string {
  const text = bytes.toString();
  const key = privateKeyIn(text);
  if (key === undefined)
    throw new InvalidArgumentError(subject, 'a private key in PEM, without a passphrase', contentOf(text));
  if (!new X509Certificate(certificates).checkPrivateKey(key))
    throw new InvalidArgumentError(subject, 'the key of the first certificate', 'another key');
  return key.export({ type: 'pkcs8', format: 'pem' }).toString();
}

const MIN_SECRET_BYTES = 32;

/**
 * Reads a key that signs tokens: an Ed25519 private key, or a secret, which is the text without the white space around it.
 *
 * @throws InvalidArgumentError
 */
export function readSigningKey(subject: string, bytes: Buffer): KeyObject {
  const expected = `an Ed25519 private key in PEM without a passphrase, or a secret of ${MIN_SECRET_BYTES} bytes or more`;
  const createError = (what: string) => new InvalidArgumentError(subject, expected, what);
  // Any bytes would work as a secret, so a key in DER or UTF-16 would silently become a different key.
  const notText = () => createError('not UTF-8 text');
  const text = decodeText(bytes, notText);
  if (/(?!\s)\p{Cc}/u.test(text)) throw notText();
  const key = privateKeyIn(text);
  if (key?.asymmetricKeyType === 'ed25519') return key;
  if (key !== undefined) throw createError(`a key of type ${key.asymmetricKeyType}`);
  if (pemBlocks(text).length > 0) throw createError(contentOf(text));
  const secret = Buffer.from(text.trim());
  if (secret.length < MIN_SECRET_BYTES) throw createError(`${secret.length} bytes`);
  return createSecretKey(secret);
}

function privateKeyIn(text: string): KeyObject | undefined {
  // With an empty passphrase, OpenSSL does not ask for one at the terminal.
  return attempt(() => createPrivateKey({ key: pemBlocks(text).join(''), passphrase: '' }));
}

/** The PEM blocks, even damaged ones. Each ends in a newline. */
function pemBlocks(text: string): string[] {
  const blocks = text.split(/(?=-----BEGIN)/).filter((part) => part.startsWith('-----BEGIN'));
  return blocks.map((block) => {
    const lines = linesOf(block.replace(/(-----END[\w ]*-----).*/s, '$1')).map((line) => line.trim());
    return `${lines.join('\n')}\n`;
  });
}

/** Describes invalid content for an error message, without revealing it. */
function contentOf(text: string): string {
  if (text.trim() === '') return 'empty';
  const [block] = pemBlocks(text);
  if (block === undefined) return 'not PEM text in UTF-8';
  if (block.includes('ENCRYPTED')) return 'a key with a passphrase';
  return `PEM of a wrong or damaged ${/^-----BEGIN ([A-Z\d ]{1,30})-/.exec(block)?.[1] ?? 'block'}`;
}

function attempt<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}
