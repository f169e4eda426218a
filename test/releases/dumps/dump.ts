/**
 * A session with this TTL stands for a process that is still running, so a restore renews it. Shorter sessions are left to
 * expire.
 */
export const LIVE_TTL_MS = 3_600_000;

/** Changes the names and the SQL in a dump while it is restored, for example to give a schema another name. */
export type Edit = (text: string) => string;
