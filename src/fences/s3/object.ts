import { randomBytes } from 'node:crypto';
import { checkLayout, LAYOUT } from '../../database/layout.ts';
import { FenceUsageError } from '../../errors/fence-errors.ts';
import { parseToken, type Token } from '../../tokens/token.ts';
import type { S3Head } from './client.ts';

/*
 * Each write needs a new ETag, because the conditional writes of S3 compare ETags. But an ETag depends only on the content. If a
 * write changed only the token, or restored old content, the ETag would be the same as before. An earlier holder could then
 * write. So the fence adds a random mark to the end of the content. The mark is white space, which programs that read JSON or
 * text ignore.
 */

const TOKEN = 'pawl-token';
const LAYOUT_NAME = 'pawl-layout';
/**
 * This metadata lists the ids of the latest writes, oldest first. If the response to a write is lost, the writer looks for its
 * id here.
 */
const WRITES = 'pawl-writes';
/** This metadata marks an object without content, which `raise` has created. */
const RAISED_ONLY = 'pawl-raised-only';

const MARK_BYTES = 65;
const WRITES_KEPT = 8;

/** What the fence knows about an object in S3. */
export interface ObjectState {
  readonly etag: string;
  /** `undefined` if the object was written without a fence. */
  readonly token: Token | undefined;
  readonly writes: readonly string[];
  readonly hasContent: boolean;
  readonly head: S3Head;
}

/**
 * Reads the token and the ids of the last writes from the metadata of an object.
 *
 * @throws FenceUsageError if there is no ETag, or another program wrote the metadata; FenceVersionError
 */
export function objectStateOf(resource: string, head: S3Head): ObjectState {
  const { ETag: etag, Metadata: metadata = {} } = head;
  if (etag === undefined) {
    throw new FenceUsageError(resource, `"${resource}" has no ETag, but a conditional write needs one.`);
  }
  const layout = metadata[LAYOUT_NAME];
  if (layout !== undefined) checkLayout(resource, layout, `The metadata ${LAYOUT_NAME} of "${resource}"`);
  const text = metadata[TOKEN];
  const token = parseToken(text);
  if ((text ?? metadata[WRITES]) !== undefined && token === undefined) {
    throw new FenceUsageError(
      resource,
      `The metadata ${TOKEN} of "${resource}" is "${text}" and not a token, so another program wrote it. Set it to the token of the lock's current holder, because without a token the fence accepts earlier holders.`,
    );
  }
  return {
    etag,
    token,
    writes: metadata[WRITES]?.split(' ') ?? [],
    hasContent: metadata[RAISED_ONLY] === undefined,
    head,
  };
}

/** A random id for a write, of 64 bits. */
export function newWriteId(): string {
  return randomBytes(8).toString('hex');
}

export function metadataOf(
  token: Token,
  write: string,
  before: ObjectState | undefined,
  hasContent: boolean,
): Record<string, string> {
  const writes = [...(before?.writes ?? []), write].slice(-WRITES_KEPT).join(' ');
  const metadata = {
    [TOKEN]: token.toString(),
    [WRITES]: writes,
    [LAYOUT_NAME]: before?.head.Metadata?.[LAYOUT_NAME] ?? LAYOUT,
  };
  return hasContent ? metadata : { ...metadata, [RAISED_ONLY]: 'true' };
}

/** The metadata without the entries of the fence. */
export function otherMetadata(metadata: Readonly<Record<string, string>> = {}): Record<string, string> {
  return Object.fromEntries(Object.entries(metadata).filter(([name]) => !isFenceMetadata(name)));
}

export function isFenceMetadata(name: string): boolean {
  return [TOKEN, LAYOUT_NAME, WRITES, RAISED_ONLY].includes(name.toLowerCase());
}

/** Adds the mark of a write to the end of the content. */
export function marked(content: Uint8Array, write: string): Uint8Array {
  const result = new Uint8Array(content.length + MARK_BYTES);
  result.set(content);
  result.set(markOf(write), content.length);
  return result;
}

/**
 * Removes the mark from the end of the content.
 *
 * @throws FenceUsageError if the mark is missing or wrong, because another program has replaced the content
 */
export function unmarked(resource: string, { token, writes }: ObjectState, bytes: Uint8Array): Uint8Array {
  if (token === undefined) return bytes;
  const content = bytes.subarray(0, -MARK_BYTES);
  const mark = markOf(writes.at(-1) ?? '');
  if (content.length + mark.length === bytes.length && mark.equals(bytes.subarray(content.length))) {
    return content;
  }
  throw new FenceUsageError(
    resource,
    `"${resource}" has the metadata of a fence, but its content was replaced by another program. Write it again through the fence.`,
  );
}

function markOf(write: string): Buffer {
  const bits = BigInt(`0x0${write}`)
    .toString(2)
    .padStart(MARK_BYTES - 1, '0');
  return Buffer.from(`\n${bits.replaceAll('0', ' ').replaceAll('1', '\t')}`);
}

/**
 * Whether a write has happened. `undefined` if it is impossible to know.
 *
 * @param write the id of the write
 * @param before the object before the write
 * @param now the object after the write
 */
export function hasHappened(
  write: string,
  before: ObjectState | undefined,
  now: ObjectState | undefined,
): boolean | undefined {
  if (now?.etag === before?.etag) return false;
  if (now?.token === undefined) return undefined;
  if (now.writes.includes(write)) return true;
  const last = before?.writes.at(-1);
  // If the object still lists all writes since `before`, the write did not happen: its id would be in the list.
  const isKnown = last === undefined ? now.writes.length < WRITES_KEPT : now.writes.includes(last);
  return isKnown ? false : undefined;
}
