import type { Clock } from '../clock.ts';
import { ForbiddenError, UnauthenticatedError } from '../errors.ts';

/**
 * `acquire`: acquire, release and hand over locks. `read`: inspect, list and watch. `break`: take a lock from its holder.
 * `admin`: everything.
 */
export type Right = 'acquire' | 'read' | 'break' | 'admin';

export const RIGHTS: readonly Right[] = ['acquire', 'read', 'break', 'admin'];

/** Rights for all locks whose names start with `prefix` (`''`: all locks). */
export interface Permission {
  readonly prefix: string;
  readonly rights: readonly Right[];
}

/** The rights of a client. */
export interface Rights {
  /** The name of the client. It is written to the log, and recorded if the client takes a lock away from its holder. */
  readonly name: string;
  readonly permissions: readonly Permission[];
  /** When the rights end, in ms since 1970. Default: never. */
  readonly expiresAtMs?: number | undefined;
}

/** A client of the server. Its rights can change while it is connected. */
export class Principal {
  #rights: Rights;
  #known = true;

  constructor(rights: Rights) {
    this.#rights = rights;
  }

  get name(): string {
    return this.#rights.name;
  }

  change(rights: Rights): void {
    this.#rights = rights;
  }

  forget(): void {
    this.#known = false;
  }

  /** @throws UnauthenticatedError if the rights have expired or were removed */
  checkTime(clock: Clock): void {
    if (!this.#known) throw new UnauthenticatedError('this token or certificate was removed from the list');
    const { expiresAtMs } = this.#rights;
    if (expiresAtMs !== undefined && clock.wallMs() >= expiresAtMs)
      throw new UnauthenticatedError('the token has expired');
  }

  /** @throws ForbiddenError if the client does not have this right for the lock `name`. */
  require(right: Right, name: string): void {
    if (!this.may(right, name)) throw new ForbiddenError(right, `lock ${JSON.stringify(name)}`);
  }

  /** @throws ForbiddenError unless the right covers all names that start with `prefix` */
  requireAll(right: Right, prefix: string): void {
    if (!this.may(right, prefix))
      throw new ForbiddenError(right, `all locks that start with ${JSON.stringify(prefix)}`);
  }

  may(right: Right, name: string): boolean {
    return this.#rights.permissions.some(
      ({ prefix, rights }) => name.startsWith(prefix) && (rights.includes(right) || rights.includes('admin')),
    );
  }
}

/** The client of a server without authentication. */
export const ANYBODY = new Principal({ name: 'anybody', permissions: [{ prefix: '', rights: ['admin'] }] });
