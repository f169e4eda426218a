import { createHash } from 'node:crypto';
import { ForbiddenError, UnauthenticatedError } from '../errors/index.ts';
import { withMessage } from '../errors/restate.ts';
import { labelOf } from '../node/session-ids.ts';
import type { Clock } from '../runtime/clock.ts';

/**
 * A permission that a client can have.
 *
 * - `acquire` lets it acquire, release and hand over locks.
 * - `read` lets it inspect, list and watch locks, and list the runs of `once`.
 * - `break` lets it take a lock away from its holder, ask a holder to finish, reset a job, and settle a run of `once`.
 * - `admin` lets it do everything.
 */
export type Right = 'acquire' | 'read' | 'break' | 'admin';

export const RIGHTS: readonly Right[] = ['acquire', 'read', 'break', 'admin'];

/** Permissions for all locks whose names start with `prefix`. An empty prefix matches every lock. */
export interface Permission {
  readonly prefix: string;
  readonly rights: readonly Right[];
}

/** The permissions of a client. */
export interface Rights {
  /**
   * The client's name, which appears in the log and is recorded when the client takes a lock away from its holder. Entries with
   * the same name are treated as one client, so they share their sessions and their portion of the limits.
   */
  readonly name: string;
  readonly permissions: readonly Permission[];
  /** When these permissions expire, in ms since 1970. Default: never. */
  readonly expiresAtMs?: number | undefined;
}

/** A client of the server. Its permissions can change while it is connected. */
export class Principal {
  #rights: Rights;
  #isListed = true;
  #label: string | undefined;

  constructor(rights: Rights) {
    this.#rights = rights;
  }

  get name(): string {
    return this.#rights.name;
  }

  /** The name, or `null` on a server without authentication. */
  get verifiedName(): string | null {
    return this === ANYBODY ? null : this.name;
  }

  /** A hash of the name, which marks this client as the owner in its session ids. `undefined` without authentication. */
  get label(): string | undefined {
    if (this === ANYBODY) return undefined;
    this.#label ??= createHash('sha256').update(this.name).digest('hex').slice(0, 16);
    return this.#label;
  }

  change(rights: Rights): void {
    this.#label = undefined;
    this.#rights = rights;
  }

  forget(): void {
    this.#isListed = false;
  }

  /** @throws UnauthenticatedError if the permissions have expired or were removed */
  checkValid(clock: Clock): void {
    if (!this.#isListed)
      throw new UnauthenticatedError(
        "this token or certificate was removed from the server's list of clients",
      );
    const { expiresAtMs } = this.#rights;
    if (expiresAtMs !== undefined && clock.wallMs() >= expiresAtMs)
      throw new UnauthenticatedError('the token has expired');
  }

  /** @throws ForbiddenError if the client does not have this permission for the lock `name`. */
  require(right: Right, name: string): void {
    if (!this.may(right, name)) throw new ForbiddenError(right, `lock ${JSON.stringify(name)}`);
  }

  /** @throws ForbiddenError unless the permission covers all names that start with `prefix` */
  requireAll(right: Right, prefix: string): void {
    if (!this.may(right, prefix))
      throw new ForbiddenError(right, `all locks that start with ${JSON.stringify(prefix)}`);
  }

  /** @throws ForbiddenError if the client has no permission for any lock. */
  requireSomeRight(): void {
    if (!this.#rights.permissions.some(({ rights }) => rights.length > 0))
      throw new ForbiddenError('use', 'any lock');
  }

  /** @throws ForbiddenError if the client may read no lock. An empty overview would look like a healthy store. */
  requireSomeRead(): void {
    if (!this.#rights.permissions.some(({ prefix }) => this.may('read', prefix)))
      throw new ForbiddenError('read', 'any lock');
  }

  /** @throws ForbiddenError if the client may acquire no lock. A session has no other use. */
  requireSessions(): void {
    if (!this.#rights.permissions.some(({ prefix }) => this.may('acquire', prefix)))
      throw new ForbiddenError('acquire', 'any lock, so it cannot open a session');
  }

  /** @throws ForbiddenError unless the client may use this session. */
  requireSession(session: string): void {
    if (this === ANYBODY) return;
    this.requireSessions();
    if (!this.owns(session)) throw foreignSession();
  }

  /** Whether the session belongs to this client, or to nobody. */
  owns(session: string): boolean {
    if (this === ANYBODY) return true;
    const { owner } = labelOf(session);
    return owner === undefined || owner === this.label;
  }

  may(right: Right, name: string): boolean {
    return this.#rights.permissions.some(
      ({ prefix, rights }) => name.startsWith(prefix) && (rights.includes(right) || rights.includes('admin')),
    );
  }
}

export function foreignSession(): ForbiddenError {
  return withMessage(
    new ForbiddenError('use', 'this session'),
    'The caller may not use a session that another client has opened. Use the access token that opened it, or open a new session.',
  );
}

/** The client of a server without authentication. */
export const ANYBODY = new Principal({ name: 'anybody', permissions: [{ prefix: '', rights: ['admin'] }] });
