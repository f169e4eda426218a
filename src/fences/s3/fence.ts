import { failureOf, isResponse } from '../../adapters/aws-failure.ts';
import { checkResource } from '../../database/resource-name.ts';
import { ContentionError, FenceUsageError, WriteUnknownError } from '../../errors/fence-errors.ts';
import { systemClock } from '../../runtime/clock.ts';
import type { Token } from '../../tokens/token.ts';
import { type Bearer, type BearerRules, checkRules, claimOf, rejection } from '../bearer.ts';
import { unconfirmedResponse } from '../proof.ts';
import type { S3Head, S3Like, S3Put } from './client.ts';
import {
  hasHappened,
  isFenceMetadata,
  marked,
  metadataOf,
  newWriteId,
  type ObjectState,
  objectStateOf,
  otherMetadata,
  unmarked,
} from './object.ts';

/** Options for `s3Fence`. */
export interface S3FenceOptions extends BearerRules {
  /** The bucket that contains the fenced objects. */
  readonly bucket: string;
  /** How many times the fence tries to write an object when other writers keep getting there first. Default: 20. */
  readonly attempts?: number | undefined;
}

/** The content of a fenced object, and the token of its last write. */
export interface S3Content {
  readonly body: Uint8Array;
  /** The token of the last write, or `undefined` if the object was written without a fence. */
  readonly token: Token | undefined;
}

/** A fence for each object in a bucket. The object's key also serves as the name of the resource. */
export interface S3Fence {
  /**
   * Stores the token in the object's metadata, so that the fence rejects lower tokens from then on. Call this before you first
   * read the object, so that no earlier holder can write after your read. This rewrites the whole object, unless it already has
   * the token. If the object doesn't exist, it is created without content.
   *
   * @throws StaleTokenError if the fence has already accepted a higher token.
   * @throws MissingTokenError, InvalidTokenError, InvalidSequencerError or TokenJumpError if the token is missing or fails
   *   validation.
   * @throws ContentionError if another writer got there first on every attempt.
   * @throws WriteUnknownError if the fence can't tell whether the token was stored.
   * @throws FenceUsageError if the server doesn't support conditional writes.
   * @throws any error from the driver, in which case the token may or may not have been stored.
   */
  raise(key: string, bearer: Bearer): Promise<void>;
  /**
   * Replaces the object with a single conditional write, unless it has accepted a higher token.
   *
   * @param options additional `PutObject` parameters, such as `ContentType`
   * @throws the same errors as {@link raise}.
   */
  write(key: string, bearer: Bearer, body: string | Uint8Array, options?: S3WriteOptions): Promise<void>;
  /**
   * Reads an object.
   *
   * @returns the content and its token, or `undefined` if the object doesn't exist or has no content yet.
   * @throws FenceUsageError if the object can't be fenced, for example because it has no ETag.
   * @throws any error from the driver.
   */
  read(key: string): Promise<S3Content | undefined>;
  /** The highest token accepted so far. */
  highest(key: string): Promise<Token | undefined>;
}

/** The HTTP statuses if another write came first: a condition was false, two writes collided, or the object was deleted. */
const CONFLICT_STATUSES = new Set([412, 409, 404]);

/**
 * Creates a fence for objects in S3. The token is stored in the object's metadata, so a single conditional write both checks the
 * token and replaces the object. S3-compatible servers work too if their `PutObject` supports `If-Match` and `If-None-Match` the
 * way S3 does, which the fence tests on its first write.
 *
 * @param s3 an `S3` from `@aws-sdk/client-s3`. If you have an `S3Client`, see {@link S3Like}.
 * @throws FenceUsageError if an option is invalid.
 */
export function s3Fence(s3: S3Like, options: S3FenceOptions): S3Fence {
  checkRules(options, { bucket: 1, attempts: 'number' });
  const { bucket, attempts = 20, ...rules } = options;
  if (typeof s3?.putObject !== 'function' || typeof bucket !== 'string' || bucket === '') {
    throw new FenceUsageError(
      's3',
      'A fence in S3 needs an S3 client from @aws-sdk/client-s3, and a bucket.',
    );
  }
  if (!Number.isSafeInteger(attempts) || attempts < 1) {
    throw new FenceUsageError('s3', `attempts must be a whole number, at least 1, but was ${attempts}.`);
  }
  /** Whether to send ETags without quotes. Ceph 16 needs this. S3 accepts both forms. */
  let usesUnquotedEtags = false;
  let isVerified = false;

  const ignoreNotFound = (error: unknown): undefined => {
    const { status, name } = failureOf(error);
    if (status !== 404 || name === 'NoSuchBucket') throw error;
  };

  const readHead = async (key: string): Promise<ObjectState | undefined> => {
    const head = await s3.headObject({ Bucket: bucket, Key: key }).catch(ignoreNotFound);
    return head && objectStateOf(key, head);
  };

  const load = async (key: string): Promise<{ found: ObjectState; body: Uint8Array } | undefined> => {
    const object = await s3.getObject({ Bucket: bucket, Key: key }).catch(ignoreNotFound);
    if (object === undefined) return undefined;
    const found = objectStateOf(key, object);
    const bytes = (await object.Body?.transformToByteArray()) ?? new Uint8Array();
    return { found, body: unmarked(key, found, bytes) };
  };

  /** Tests whether the server supports conditional writes. A server that ignores the conditions would accept every write. */
  const verifyConditionalWrites = async (put: S3Put): Promise<void> => {
    const { IfMatch: _match, IfNoneMatch: _none, ...again } = put;
    for (const condition of [{ IfNoneMatch: '*' }, { IfMatch: `"${'0'.repeat(32)}"` }]) {
      const rejected = await s3.putObject({ ...again, ...condition }).then(
        () => false,
        (error) => CONFLICT_STATUSES.has(failureOf(error).status ?? 0) || Promise.reject(error),
      );
      if (rejected) continue;
      const [name] = Object.keys(condition);
      throw new FenceUsageError(
        put.Key,
        `The server that stores "${put.Key}" ignored ${name} in a PutObject request, so a fence cannot work there. This one write was saved. ` +
          'Use a server that supports conditional writes, as S3 does.',
      );
    }
    isVerified = true;
  };

  /** @returns `false` if another write came first, and nothing was written */
  const replace = async (put: S3Put, write: string, before: ObjectState | undefined): Promise<boolean> => {
    try {
      if (isResponse(await s3.putObject(put))) return true;
    } catch (error) {
      const { status, attempts: sent, name } = failureOf(error);
      const overtaken = CONFLICT_STATUSES.has(status ?? 0) && name !== 'NoSuchBucket';
      if (overtaken && sent === 1) return false;
      if (!overtaken && status !== undefined && status < 500) throw error;
      // The driver may have resent the write after a lost response, and a successful first attempt would make the second one
      // fail. So check whether the write has happened.
      const now = await readHead(put.Key).catch(() => Promise.reject(error));
      const happened = hasHappened(write, before, now);
      if (happened === undefined) throw new WriteUnknownError(put.Key, error);
      // The object has not changed yet, but the server may still execute the write. So do not try again.
      if (!happened && !overtaken && now?.etag === before?.etag) throw error;
      return happened;
    }
    // A wrapper may drop the response. In that case, we verify that the object lists our write.
    if ((await readHead(put.Key))?.writes.includes(write)) return true;
    throw unconfirmedResponse(put.Key, 'S3', 'indefinite');
  };

  /** Writes the content that `next` returns. If another write came first, calls `next` again and retries. */
  const writeWithRetries = async (
    key: string,
    bearer: Bearer,
    next: (
      onReadError: (error: unknown) => undefined,
    ) => Promise<{ found: ObjectState | undefined; content: Partial<S3Put> & { Body?: Uint8Array } }>,
  ): Promise<void> => {
    const claim = claimOf(key, bearer, rules);
    let rejectedEtag: string | undefined;
    for (let attempt = 1; attempt <= attempts; attempt += 1) {
      const { found, content } = await next(attempt === 1 ? ignoreForbidden : rethrow);
      const rejected = rejection(key, claim, found?.token);
      if (rejected !== undefined) throw rejected;
      if (found?.etag.startsWith('W/'))
        throw new FenceUsageError(
          key,
          `"${key}" only has the weak ETag ${found.etag}, but a conditional write needs a strong one. Check for a proxy that compresses responses.`,
        );
      if (found !== undefined && found.etag === rejectedEtag) usesUnquotedEtags = !usesUnquotedEtags;
      const write = newWriteId();
      const { Body = new Uint8Array(), Metadata, ...more } = content;
      const etag = usesUnquotedEtags ? found?.etag.replaceAll('"', '') : found?.etag;
      const put: S3Put = {
        ...more,
        Bucket: bucket,
        Key: key,
        Body: marked(Body, write),
        Metadata: { ...Metadata, ...metadataOf(claim.token, write, found, content.Body !== undefined) },
        ...(etag === undefined ? { IfNoneMatch: '*' } : { IfMatch: etag }),
      };
      if (await replace(put, write, found)) return isVerified ? undefined : verifyConditionalWrites(put);
      rejectedEtag = found?.etag;
    }
    throw new ContentionError(key, attempts);
  };

  const raise = async (key: string, bearer: Bearer): Promise<void> => {
    checkResource(key);
    const claim = claimOf(key, bearer, rules);
    const current = await readHead(key).catch(ignoreForbidden);
    const rejected = rejection(key, claim, current?.token);
    if (rejected !== undefined) throw rejected;
    if (current?.token === claim.token) return;
    await writeWithRetries(key, bearer, async (onReadError) => {
      const object = await load(key).catch(onReadError);
      if (object === undefined) return { found: undefined, content: {} };
      const { found, body } = object;
      const kept = { ...keptOf(found.head), Metadata: otherMetadata(found.head.Metadata) };
      return { found, content: found.hasContent ? { ...kept, Body: body } : kept };
    });
  };

  const write = async (
    key: string,
    bearer: Bearer,
    body: string | Uint8Array,
    more: S3WriteOptions = {},
  ): Promise<void> => {
    checkResource(key);
    checkWriteOptions(key, body, more);
    const Body = typeof body === 'string' ? Buffer.from(body) : body;
    await writeWithRetries(key, bearer, async (onReadError) => ({
      found: await readHead(key).catch(onReadError),
      content: { ...more, Body },
    }));
  };

  const read = async (key: string): Promise<S3Content | undefined> => {
    checkResource(key);
    const object = await load(key);
    return object?.found.hasContent ? { body: object.body, token: object.found.token } : undefined;
  };

  const highest = async (key: string): Promise<Token | undefined> => {
    checkResource(key);
    // The response to a HEAD has no body, so only a GET tells a missing object from a missing bucket.
    return ((await readHead(key)) ?? (await load(key))?.found)?.token;
  };

  return { raise, write, read, highest };
}

/**
 * Without the `s3:ListBucket` permission, S3 returns 403 for a missing object, so the first attempt treats that as missing.
 * This is safe, because it then only writes if the object doesn't exist.
 */
function ignoreForbidden(error: unknown): undefined {
  if (failureOf(error).status !== 403) throw error;
}

function rethrow(error: unknown): never {
  throw error;
}

/** Additional `PutObject` parameters, such as `ContentType`, `Metadata` and `ServerSideEncryption`. */
export interface S3WriteOptions {
  /** The media type of the object. */
  readonly ContentType?: string;
  /** Your own metadata for the object. */
  readonly Metadata?: Record<string, string>;
  /** Any other parameter of `PutObject`. */
  readonly [parameter: string]: unknown;
}

/**
 * The parameters that `raise` copies when it writes an object again. Tags and ACLs are lost, because `GetObject` does not return
 * them.
 */
const PRESERVED_PARAMETERS = [
  'BucketKeyEnabled',
  'CacheControl',
  'ContentDisposition',
  'ContentEncoding',
  'ContentLanguage',
  'ContentType',
  'Expires',
  'ObjectLockLegalHoldStatus',
  'SSEKMSKeyId',
  'ServerSideEncryption',
  'StorageClass',
  'WebsiteRedirectLocation',
];

const RETENTION_PARAMETERS = ['ObjectLockMode', 'ObjectLockRetainUntilDate'];

export function keptOf(head: S3Head): Record<string, unknown> {
  // S3 rejects a retention that has already ended.
  const isRetained =
    'ObjectLockRetainUntilDate' in head && Number(head.ObjectLockRetainUntilDate) > systemClock.wallMs();
  const names = isRetained ? [...PRESERVED_PARAMETERS, ...RETENTION_PARAMETERS] : PRESERVED_PARAMETERS;
  return Object.fromEntries(Object.entries(head).filter(([name]) => names.includes(name)));
}

/** @throws FenceUsageError if `body` has a wrong type, or `options` has a parameter that the fence sets itself */
export function checkWriteOptions(key: string, body: unknown, options: S3WriteOptions): void {
  if (typeof body !== 'string' && !(body instanceof Uint8Array)) {
    throw new FenceUsageError(
      key,
      `The content of "${key}" must be a string or bytes, so that the write can be repeated, but was ${typeof body}.`,
    );
  }
  for (const name of ['Bucket', 'Key', 'Body', 'IfMatch', 'IfNoneMatch', 'ContentLength', 'ContentMD5']) {
    if (options[name] === undefined) continue;
    throw new FenceUsageError(key, `The fence sets ${name} itself. Remove it from the options.`);
  }
  if (options.SSECustomerKey !== undefined)
    throw new FenceUsageError(
      key,
      `The fence couldn't read the token of "${key}" if it were encrypted with SSECustomerKey. Use ServerSideEncryption instead.`,
    );
  const taken = Object.keys(options.Metadata ?? {}).find(isFenceMetadata);
  if (taken === undefined) return;
  throw new FenceUsageError(key, `The fence itself uses the metadata ${taken}. Use another name.`);
}
