import { StoreCorruptError } from '../../errors/index.ts';
import { LOCK_PREFIX } from '../names.ts';
import {
  decodeLock,
  decodeRequest,
  decodeWaiter,
  encodeLock,
  encodeRequest,
  encodeWaiter,
  type Version,
} from '../records.ts';

/**
 * Writes a record of the release 4c317ed in today's layout, which e9f8702 can read too. The result names its tokens, so it may be
 * stored with another version. A corrupt record stays as it is: it fails only the commands that need it.
 */
export function rewriteRecord(key: string, text: string, version: Version): string {
  try {
    if (key.startsWith(LOCK_PREFIX)) return encodeLock(decodeLock(key, text, version));
    if (key.startsWith('req/')) return encodeRequest(decodeRequest(key, text, version));
    if (key.startsWith('wait/')) return encodeWaiter(decodeWaiter(key, text));
  } catch (error) {
    if (!(error instanceof StoreCorruptError)) throw error;
  }
  return text;
}
