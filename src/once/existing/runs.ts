import { isPartial, toStored } from '../result.ts';
import type { ListedRun } from '../store.ts';

/* What `pawl once` and the dashboard must agree on. */

const LONG_RUN_MS = 3_600_000;

/** Nothing limits the renewals of a run without `runMs`, so one that hangs would otherwise block its key unnoticed. */
export function seemsToHang({ state, isRenewed, startedAtMs }: ListedRun, nowMs: number): boolean {
  return state === 'running' && isRenewed && startedAtMs !== null && nowMs - startedAtMs >= LONG_RUN_MS;
}

/**
 * Reads the result that an operator has typed.
 *
 * @throws Error that says why `once` couldn't store it
 */
export function parseResult(json: string): unknown {
  const value: unknown = JSON.parse(json, rejectRounding);
  if (isPartial(toStored(value).text)) throw new Error('it is too large for JavaScript');
  return value;
}

/** An ID with more digits than a number can hold would silently become another ID. */
function rejectRounding(_field: string, part: unknown, { source = '' }: { source?: string } = {}): unknown {
  if (
    typeof part === 'number' &&
    /^-?\d+$/.test(source) &&
    String(part) !== source &&
    !Number.isSafeInteger(part)
  )
    throw new Error(`${source} has too many digits for a JavaScript number, so put it in quotes`);
  return part;
}
