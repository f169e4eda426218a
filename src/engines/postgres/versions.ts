import { TOKENS_PER_MS, tokenAtExpression } from '../../tokens/clock-token.ts';

/*
 * Versions come from a sequence, which must keep up with the clock. `setval` could move it backwards if other connections took
 * versions after we read it. We therefore only move it when it lags by more versions than they can take before they notice the
 * lag too, and wait.
 */

/** SQL for the wall clock of Postgres' machine, in ms since the epoch. */
export const WALL_MS = "(date_part('epoch', clock_timestamp()) * 1000)::bigint";
/** SQL for the version of this moment. */
export const CLOCK_VERSION = tokenAtExpression(WALL_MS);
/** How far versions may lag behind the clock, in ms. No copy of a store is restored that soon after it was made. */
const MAX_LAG_MS = 10;
/** The same for stores whose functions are too old to keep up. There, catching up makes all commits wait. */
const LAG_WITH_TABLE_LOCK_MS = 100;
/** Pawl's own SQLSTATE code, which never leaves its block. */
const CAUGHT_UP = 'PW012';

/** SQL for the last version that was taken. */
export function lastVersion(schema: string): string {
  return `coalesce(pg_sequence_last_value('${schema}.version'), 0)`;
}

function lags(schema: string, lagMs: number): string {
  return `${lastVersion(schema)} < ${CLOCK_VERSION} - ${lagMs * TOKENS_PER_MS}`;
}

/** PL/pgSQL that moves the sequence up to the clock. Run it just before `nextval`. */
export function keepUp(schema: string): string {
  return `IF ${lags(schema, MAX_LAG_MS)} THEN
    BEGIN
      -- The first lock keeps the function \`raise\` out. The error frees the second one at once, and does not undo \`setval\`.
      LOCK TABLE ${schema}.entry IN ROW EXCLUSIVE MODE;
      PERFORM pg_advisory_xact_lock(hashtext('pawl version ${schema}'));
      IF ${lags(schema, MAX_LAG_MS)} THEN
        PERFORM setval('${schema}.version', ${CLOCK_VERSION});
      END IF;
      RAISE SQLSTATE '${CAUGHT_UP}';
    EXCEPTION WHEN SQLSTATE '${CAUGHT_UP}' THEN NULL;
    END;
  END IF;`;
}

/**
 * An SQL condition that checks whether `definition`, the source of the function `commit`, contains {@link keepUp}. The revision
 * doesn't show that, because restoring a backup of revision 0 brings back the old `commit` but keeps the function
 * `revision`. Future releases must pass this test too.
 */
export function hasKeepUp(definition: string): string {
  return `strpos(${definition}, '${CAUGHT_UP}') > 0`;
}

/**
 * An always-true SQL condition that replaces {@link keepUp} on older revisions. @param raise the full name of the `raise`
 * function.
 */
export function keptUpBy(raise: string, schema: string): string {
  return `(SELECT CASE WHEN ${lags(schema, LAG_WITH_TABLE_LOCK_MS)} THEN ${raise}(${CLOCK_VERSION}) <> '' ELSE true END)`;
}
