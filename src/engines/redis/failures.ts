import { isRejection, REPLICA_REPLY, USE_THE_PRIMARY } from '../../adapters/redis.ts';
import { EngineUnavailableError } from '../../errors/index.ts';
import { messageOf } from '../../errors/message-of.ts';
import { unavailable } from '../failures.ts';
import { SUSPENDED } from './life.ts';

/** If Redis responds with one of these errors, the script has certainly changed nothing. Redis 6 puts its own text before some. */
const NOT_RUN =
  /^(LOADING|READONLY|MASTERDOWN|CLUSTERDOWN|NOAUTH|NOPERM|OOM|MISCONF|BUSY|MOVED|CROSSSLOT|DENIED)\b| -(READONLY|OOM) /;

/** What to check if a failure may come from the client's settings rather than from an outage. */
const ADVICE: readonly (readonly [RegExp, string])[] = [
  [
    /certificate/i,
    "Check the host name, and set NODE_EXTRA_CA_CERTS if the server's certificate has its own authority.",
  ],
  [/^(NOAUTH|WRONGPASS)/, 'Check the user and the password, as in redis://USER:PASSWORD@HOST:PORT.'],
  [REPLICA_REPLY, USE_THE_PRIMARY],
  // Before node-redis 6, a cluster client also passes these on, after too many redirections.
  [
    /^(MOVED|ASK) /,
    'Another node of this Redis Cluster has the locks. Pass a cluster client instead of a connection string or a client for one node. If you already do, check the cluster for an unfinished resharding.',
  ],
  [
    /ECONNRESET|ETIMEDOUT|EPROTO|Protocol error/,
    'Check that it is running. If it has never connected, check that the port belongs to Redis, and whether it needs redis:// or rediss:// (TLS).',
  ],
];

/** Whether a replica has rejected the call, because only the primary may run it. */
export function isFromReplica(error: unknown): boolean {
  return REPLICA_REPLY.test(messageOf(error));
}

/** Whether Redis has rejected a command because of its own state or the login, so that the same command may work later. */
export function isTemporary(error: unknown): boolean {
  return /^(BUSY|LOADING|MASTERDOWN|NOAUTH|WRONGPASS|ERR max) /.test(messageOf(error));
}

/** Returns a command's response as a string, or "" if the user may not run it or the server doesn't have it. */
export function unlessDenied(response: Promise<unknown>): Promise<string> {
  return response.then(String, (error) => {
    if (isRejection(error) && !isTemporary(error)) return '';
    throw error;
  });
}

/** Converts an error of the driver to an error of Pawl. */
export function toPawlError(error: unknown): EngineUnavailableError {
  if (error instanceof EngineUnavailableError) return error;
  const message = messageOf(error);
  const [code, leftMs] = message.split(' ');
  if (code === SUSPENDED) return suspended(Number(leftMs));
  const advice = ADVICE.find(([cause]) => cause.test(message))?.[1];
  return unavailable('Redis', message, NOT_RUN.test(message) ? 'definite' : 'indefinite', error, advice);
}

function suspended(leftMs: number): EngineUnavailableError {
  const error = new EngineUnavailableError(
    'Redis has failed over, was emptied, or has restarted without an append-only file, so it may have forgotten locks that are still held. ' +
      `Pawl grants no lock until those have expired, in ${Math.ceil(leftMs / 1000)} s. Only a call that may wait that long gets its lock. ` +
      'If a test has emptied Redis, create a new Pawl client for each test, and stop other programs that use this Redis.',
    'definite',
  );
  return Object.assign(error, { suspendedMs: leftMs });
}
