import { randomBytes } from 'node:crypto';

/** Makes a new session id, which nobody can guess. The id contains the TTL, so that nodes need not ask the store for it. */
export function newSessionId(ttlMs: number): string {
  return `${randomBytes(16).toString('hex')}-${ttlMs.toString(36)}`;
}

/** Reads the TTL in ms from a session id. Returns 0 if the id has none. */
export function ttlOf(session: string): number {
  const ttlMs = Number.parseInt(session.slice(session.lastIndexOf('-') + 1), 36);
  return session.includes('-') && Number.isSafeInteger(ttlMs) ? ttlMs : 0;
}
