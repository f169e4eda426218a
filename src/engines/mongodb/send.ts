import type { ClientSession, Document, MongoClient } from 'mongodb';
import { ANSWER_LIMIT_MS } from '../failures.ts';

/** The server and the driver give up this much earlier than Pawl does, in ms. */
export const EARLIER_MS = 500;
export const WORK_LIMIT_MS = ANSWER_LIMIT_MS - EARLIER_MS;

/** Sends a command, which the server ends after {@link WORK_LIMIT_MS} by default. @throws errors of the driver, also for a refused write */
export async function send(
  client: MongoClient,
  database: string,
  command: Document,
  session?: ClientSession,
): Promise<Document> {
  // Not `useBigInt64`: the driver's monitor takes a counter from error replies, and a bigint there ends the process.
  const options = { promoteLongs: false, ...(session && { session }) };
  const answer = await client
    .db(database)
    .command({ ...command, maxTimeMS: command.maxTimeMS ?? WORK_LIMIT_MS }, options);
  const refusal = answer.writeErrors?.[0] ?? answer.writeConcernError;
  if (refusal !== undefined) throw Object.assign(new Error(refusal.errmsg), { code: refusal.code });
  return answer;
}
