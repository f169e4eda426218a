import {
  type Driver,
  failureOf,
  isUnused,
  type MongoDatabase,
  type MongoSession,
} from '../../adapters/mongodb.ts';
import type { Token } from '../../token.ts';
import type { Claim } from '../bearer.ts';
import { FenceBusyError, FenceUsageError } from '../errors.ts';
import { nested, surroundings } from '../surrounding.ts';
import { checkClaim, PATIENCE_MS, type Stored, Tokens } from './tokens.ts';

/** MongoDB ends a transaction after 60 s by default, and looks for such transactions every 30 s. */
const LONGEST_WAIT_MS = 100_000;

/** A resource, and the token that its fence must check. */
export interface ResourceClaim {
  readonly resource: string;
  readonly claim: Claim;
}

/**
 * The fence's collection in one deployment.
 *
 * A transaction writes the document of its resource first, and so locks it until it ends. A transaction never waits for a lock in
 * MongoDB, but a write outside one does. So a holder first raises the fence outside, and leaves the id of its session there. If a
 * holder with a higher token has to wait, the lease of the earlier one is over, and it kills these sessions.
 */
export class Store {
  readonly client: Driver;
  readonly tokens: Tokens;
  #isCreated = false;
  #hasTransactions = false;

  constructor(client: Driver, db: MongoDatabase, collection: string) {
    this.client = client;
    this.tokens = new Tokens(db.collection(collection), `${db.databaseName}.${collection}`);
  }

  async create(): Promise<void> {
    if (!this.#isCreated) await this.tokens.create();
    this.#isCreated = true;
  }

  /** @throws FenceUsageError on a single server */
  async checkTransactions(resource: string): Promise<void> {
    if (this.#hasTransactions) return;
    const { setName, msg } = await this.#admin({ hello: 1 });
    if (setName === undefined && msg !== 'isdbgrid') {
      throw new FenceUsageError(
        resource,
        'This MongoDB is a single server, which has no transactions. Start it as a replica set, which may have one member, or fence one document with documentFence of pawl/fences/mongodb.',
      );
    }
    this.#hasTransactions = true;
  }

  /** Stores a token outside any transaction. @param session is about to begin a transaction */
  async raise({ resource, claim }: ResourceClaim, session?: MongoSession): Promise<void> {
    await this.create();
    for (let waitedMs = 0; waitedMs < LONGEST_WAIT_MS; ) {
      const stored = await this.tokens.read(resource);
      checkClaim(resource, claim, stored);
      const result = await this.tokens.raise(resource, claim.token, stored, session);
      if (result === 'done') return;
      if (result === 'blocked') {
        if (surroundings('mongodb', [{ resource, bearer: claim }]).some(({ shared }) => shared.length > 0))
          throw nested(resource);
        await this.#evict(claim.token, stored);
        waitedMs += PATIENCE_MS;
      }
    }
    throw new FenceBusyError(
      resource,
      `Another transaction has kept the fence of "${resource}" for ${LONGEST_WAIT_MS} ms, so nothing was written. Try again.`,
    );
  }

  /** Checks the tokens in the session's transaction, which then has their resources to itself. */
  async enter(claims: readonly ResourceClaim[], session: MongoSession): Promise<void> {
    await this.create();
    // A write outside would conflict with a snapshot that is older.
    if (isUnused(session)) for (const each of claims) await this.raise(each, session);
    for (const { resource, claim } of claims) {
      const stored = await this.tokens.read(resource, session);
      checkClaim(resource, claim, stored);
      try {
        await this.tokens.hold(resource, claim.token, stored, session);
      } catch (error) {
        if (failureOf(error) === 'aborted') await this.#evict(claim.token, stored);
        throw error;
      }
    }
  }

  async #evict(token: Token, stored: Stored): Promise<void> {
    // An empty list would kill all sessions of the account.
    if (stored.token === undefined || stored.token >= token || stored.sessions.length === 0) return;
    // If the server refuses, its own time limit ends the transaction.
    await this.#admin({ killSessions: stored.sessions }).catch(() => {});
  }

  #admin(command: object) {
    return this.client.db('admin').command(command, { readPreference: 'primary' });
  }
}
