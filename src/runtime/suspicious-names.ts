import { quoted, warnOnce } from './warnings.ts';

/** What a template string makes of a missing value or an object. `\b` would miss `charge_undefined`. */
const MISSING_VALUE = /(?<!\p{L})undefined(?!\p{L})|\[object Object\]/u;
const CODE = 'PAWL_SUSPICIOUS_NAME';

/** Warns about the first lock name such as `invoice:undefined`. Callers must still accept it, because it may be intended. */
export function warnOfSuspiciousLock(name: string, log?: { readonly warn: typeof warnOnce }): void {
  if (!MISSING_VALUE.test(name)) return;
  const message =
    `The lock name ${quoted(name)} seems to be built from a missing value or an object. ` +
    "Unrelated calls then share this lock, and it doesn't exclude callers that use the right name. Check the values that you build the name from.";
  (log ?? { warn: warnOnce }).warn(CODE, message, 'lock name');
}

/** Warns about a key such as `charge-undefined`. The warning doesn't quote the key, which may be secret. */
export function warnOfSuspiciousKey(key: unknown): void {
  if (typeof key !== 'string' || !MISSING_VALUE.test(key)) return;
  warnOnce(
    CODE,
    'A key of once contains "undefined" or "[object Object]". If different operations get the same key, only the first one runs, ' +
      'and the others return its result. Check the values that you build the key from.',
  );
}
