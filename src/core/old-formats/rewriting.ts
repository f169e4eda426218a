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
 * Rewrites a record of the first layout in the current format. The result has explicit tokens, so it can be stored under a
 * different version. A corrupt record is left alone, and only fails the commands that need it.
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
