import { overlay } from './adapter.ts';
import type { Driver, MongoSession } from './mongodb.ts';

/** Names one transaction in MongoDB. */
export interface TransactionId {
  /** The id of its session. */
  readonly id: unknown;
  readonly number: number;
}

/** The driver has no public way to a transaction's number. */
interface Counting {
  readonly serverSession?: { readonly txnNumber?: number };
  readonly txnNumberIncrement?: number;
}

/** The transaction that a session has started. */
export function transactionOf(session: MongoSession): TransactionId {
  // Older drivers keep the increment under a symbol.
  const key = Object.getOwnPropertySymbols(session).find(
    ({ description }) => description === 'txnNumberIncrement',
  );
  const { serverSession, txnNumberIncrement = key === undefined ? 0 : Number(Reflect.get(session, key)) } =
    session as Counting;
  return { id: session.id, number: (serverSession?.txnNumber ?? 0) + txnNumberIncrement };
}

/**
 * Aborts a transaction that another client with the same account and `serverApi` has left open. Unlike `killSessions`, the command is part of the
 * Stable API, and needs no right.
 *
 * @throws errors of the driver, also if the transaction has ended
 */
export async function abortOther(client: Driver, { id, number }: TransactionId): Promise<void> {
  const own = client.startSession();
  try {
    const session = overlay(own, { serverSession: { id, txnNumber: number } });
    await client.db('admin').command({ abortTransaction: 1 }, { session, readPreference: 'primary' });
  } finally {
    await own.endSession();
  }
}
