import { randomBytes } from 'node:crypto';

/**
 * Metadata that a server embeds in a session's ID, so that every server knows it without a read. It can't be tampered with,
 * because an ID with a different label names a session that doesn't exist.
 */
export interface SessionLabel {
  /** Stands for the client that opened the session: up to 16 hexadecimal digits. Absent if any client may use the session. */
  readonly owner?: string | undefined;
  /** Why the server has opened the session. Absent if a client asked for it. */
  readonly purpose?: SessionPurpose | undefined;
}

export const PURPOSES = { oneCall: 'o', repeatableCall: 'r', exportMark: 'e' } as const;
export type SessionPurpose = (typeof PURPOSES)[keyof typeof PURPOSES];

/** Makes a new session id, which nobody can guess. The id contains the TTL, so that nodes need not ask the store for it. */
export function newSessionId(ttlMs: number, label: SessionLabel = {}): string {
  return idOf(randomBytes(16).toString('hex'), label, ttlMs);
}

/** Returns a labeled session's ID with its purpose replaced. */
export function withPurpose(session: string, purpose: SessionPurpose): string {
  const [random = ''] = session.split('_');
  return idOf(random, { ...labelOf(session), purpose }, ttlOf(session));
}

function idOf(random: string, { owner, purpose }: SessionLabel, ttlMs: number): string {
  const label = owner === undefined && purpose === undefined ? '' : `_${owner ?? ''}_${purpose ?? ''}`;
  return `${random}${label}-${ttlMs.toString(36)}`;
}

export function labelOf(session: string): SessionLabel {
  const [, owner, purpose] = /^[\da-f]{32}_([\da-f]+)?_([ore])?-/.exec(session) ?? [];
  return { owner, purpose: purpose as SessionPurpose | undefined };
}

/** Whether a server opened the session for an HTTP acquire without one. Nobody renews it after the grant. */
export function isFixed(session: string): boolean {
  const { purpose } = labelOf(session);
  return purpose === PURPOSES.oneCall || purpose === PURPOSES.repeatableCall;
}

/** Reads the TTL in ms from a session id. Returns 0 if the id has none. */
export function ttlOf(session: string): number {
  const ttlMs = Number.parseInt(session.slice(session.lastIndexOf('-') + 1), 36);
  return session.includes('-') && Number.isSafeInteger(ttlMs) ? ttlMs : 0;
}
