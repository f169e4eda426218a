import { connect as connectPlain } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { EngineUnavailableError } from '../../errors/index.ts';
import { messageOf } from '../../errors/message-of.ts';
import { pause, within } from '../../runtime/clock.ts';
import { type ConnectionOptions, ZooKeeperConnection } from './connection.ts';
import { unavailable } from './failures.ts';
import { Frames, frame } from './frames.ts';
import {
  ANY_VERSION,
  checkOperation,
  decodeWelcome,
  EMPTY,
  encodeHello,
  encodeMulti,
  NEW_SESSION,
  OPERATION,
  type ZkSession,
} from './protocol.ts';
import { type Access, type Server, socketOptionsFor } from './servers.ts';

/** The upper half of a transaction id counts the elections, and a standalone server has none. */
const FIRST_ENSEMBLE_ZXID = 2n ** 32n;
const FIRST_DELAY_MS = 50;
const MAX_DELAY_MS = 500;

export interface DialOptions extends ConnectionOptions {
  readonly access: Access;
  /** The ZooKeeper session to continue. `NEW_SESSION` opens a new one. */
  readonly session: ZkSession;
  /** The session timeout that Pawl requests, in ms. */
  readonly timeoutMs: number;
  /** Longest time to wait until a server accepts the session, in ms. */
  readonly welcomeTimeoutMs: number;
  /** How long to retry if servers are running but reject sessions, in ms. Servers do this while they elect a leader. */
  readonly retryForMs: number;
}

/** The server is running, but it does not accept sessions now. */
class NotServingError extends Error {}

/** The server has closed the connection instead of accepting the session. It never says why. */
class RejectedError extends NotServingError {}

/**
 * Opens a connection to the first server that accepts the session. A server rejects a client that has seen newer data than the
 * server has. So a client never reads older data than before, unless ZooKeeper has lost the newer data.
 *
 * @returns `expired` if the session that should continue has expired.
 * @throws EngineUnavailableError
 */
export async function dial(options: DialOptions): Promise<ZooKeeperConnection | 'expired'> {
  const { access, clock, retryForMs } = options;
  const untilMs = clock.monotonicMs() + retryForMs;
  for (let delayMs = FIRST_DELAY_MS; ; delayMs = Math.min(delayMs * 2, MAX_DELAY_MS)) {
    let failure: unknown;
    let shouldRetry = false;
    const rejecting: Server[] = [];
    for (const server of access.servers.inOrder()) {
      try {
        return await dialOne(server, options);
      } catch (error) {
        access.servers.passOver(server);
        shouldRetry ||= error instanceof NotServingError;
        if (error instanceof RejectedError) rejecting.push(server);
        failure = toUnreachableError(server, error);
      }
    }
    // After a restore, the servers would reject this client forever.
    if (await wasRestored(rejecting, options)) return dial({ ...options, lastZxid: 0n });
    if (!shouldRetry || clock.monotonicMs() + delayMs > untilMs) throw failure;
    await pause(clock, delayMs, access.closed);
  }
}

/**
 * Opens a connection with a new ZooKeeper session.
 *
 * @param timeoutMs the session timeout that Pawl requests, in ms.
 * @param limitMs how long to wait for one server, and how long to retry, in ms.
 * @throws EngineUnavailableError
 */
export async function dialNew(
  { access, clock }: Pick<DialOptions, 'access' | 'clock'>,
  timeoutMs: number,
  limitMs: number,
): Promise<ZooKeeperConnection> {
  const limits = { timeoutMs, welcomeTimeoutMs: limitMs, retryForMs: limitMs };
  const connection = await dial({ access, clock, session: NEW_SESSION, lastZxid: 0n, ...limits });
  if (connection === 'expired') throw unavailable('it rejected a new session', 'definite');
  return connection;
}

/** Whether to give up the transactions that this client has seen. Only asks all members if a rejecting server has lost some. */
async function wasRestored(rejecting: readonly Server[], options: DialOptions): Promise<boolean> {
  for (const server of rejecting) if (await hasLostData(server, options)) return haveEnoughLostData(options);
  return false;
}

/**
 * One server proves nothing. It may be a replacement that runs empty and standalone until it gets its configuration, while the
 * real ensemble holds an election. A client that moved there would get locks that others hold (S2).
 *
 * A restored ensemble only works once a majority is up, so we wait for a majority. Servers that this engine has never reached
 * may be retired, so we don't wait for them if they are only half of the list, or if our data came from a standalone server.
 */
async function haveEnoughLostData(options: DialOptions): Promise<boolean> {
  const { access, clock, welcomeTimeoutMs } = options;
  const found = await within(clock, welcomeTimeoutMs, access.servers.members(), access.closed);
  if (found === undefined) return false;
  const members = found.value;
  const hasLost = await Promise.all(members.map((member) => hasLostData(member, options)));
  const rest = members.filter((_, i) => !hasLost[i]);
  if (2 * rest.length < members.length) return true;
  const wasStandalone = options.lastZxid < FIRST_ENSEMBLE_ZXID && rest.length < members.length;
  const mayIgnoreRest = wasStandalone || 2 * rest.length === members.length;
  return mayIgnoreRest && !rest.some((member) => access.servers.wasReached(member));
}

/**
 * Whether a server has lost transactions that this client has seen, as it does in a restore.
 *
 * A read can't tell, because a member that lags or is cut off has old data too. So this sends a transaction that changes nothing.
 * Whether its check passes or not, a majority must commit it, and it gets a higher id than every transaction that they have.
 */
async function hasLostData(server: Server, options: DialOptions): Promise<boolean> {
  const { access, clock, timeoutMs, welcomeTimeoutMs, lastZxid } = options;
  if (lastZxid === 0n) return false;
  const limits = { timeoutMs, welcomeTimeoutMs, responseTimeoutMs: welcomeTimeoutMs, retryForMs: 0 };
  const newClient = { access, clock, session: NEW_SESSION, lastZxid: 0n, ...limits };
  const probe = await dialOne(server, newClient).catch(() => undefined);
  if (probe === undefined || probe === 'expired') return false;
  const transaction = encodeMulti([checkOperation('/', ANY_VERSION)]);
  const reply = await probe.request(OPERATION.multi, transaction).catch(() => undefined);
  void probe.closeSession();
  // A reply without results means that the server didn't run the transaction.
  return reply !== undefined && reply.body.left > 0 && reply.zxid <= lastZxid;
}

async function dialOne(server: Server, options: DialOptions): Promise<ZooKeeperConnection | 'expired'> {
  const connection = await handshake(server, options);
  const { auth } = options.access;
  if (connection === 'expired' || auth === undefined) return connection;
  try {
    await connection.authenticate(auth.scheme, auth.credentials);
    return connection;
  } catch (error) {
    connection.drop();
    throw error;
  }
}

function handshake(server: Server, options: DialOptions): Promise<ZooKeeperConnection | 'expired'> {
  const { access, clock, session, timeoutMs, lastZxid, welcomeTimeoutMs } = options;
  if (access.closed?.aborted) return Promise.reject(unavailable('the engine was closed', 'definite'));
  const { promise, resolve, reject } = Promise.withResolvers<ZooKeeperConnection | 'expired'>();
  const target = socketOptionsFor(server);
  const socket = access.tls === undefined ? connectPlain(target) : connectTls({ ...access.tls, ...target });
  socket.setNoDelay(true);
  let connection: ZooKeeperConnection | undefined;
  let hasSentHello = false;
  const fail = (error: Error, Reason = NotServingError) => {
    timer.cancel();
    socket.destroy();
    if (connection !== undefined) connection.drop(error.message);
    else reject(hasSentHello ? new Reason(error.message) : error);
  };
  const late = () => fail(new Error(`no response within ${welcomeTimeoutMs} ms`));
  const timer = clock.setTimer(welcomeTimeoutMs, late, { keepProcess: false });
  const welcome = (payload: Buffer) => {
    timer.cancel();
    const welcomed = decodeWelcome(payload);
    if (welcomed.timeoutMs > 0) {
      access.servers.noteResponse(server);
      const onSilent = () => access.servers.noteSilent(server);
      connection = new ZooKeeperConnection(socket, server, welcomed, { ...options, onSilent });
      resolve(connection);
    } else {
      socket.destroy();
      resolve('expired');
    }
  };
  const frames = new Frames((payload) => {
    if (connection === undefined) welcome(payload);
    else connection.receive(payload);
  });
  socket.on(access.tls === undefined ? 'connect' : 'secureConnect', () => {
    hasSentHello = true;
    access.servers.noteReached(server, socket.remoteAddress);
    socket.write(frame(encodeHello(lastZxid, timeoutMs, session), EMPTY));
  });
  socket.on('data', (chunk: Buffer) => {
    try {
      frames.take(chunk);
    } catch (error) {
      fail(new Error(`it sent invalid data: ${messageOf(error)}`));
    }
  });
  socket.on('error', (error) => fail(error, RejectedError));
  const abort = () => fail(new Error('the engine was closed'));
  access.closed?.addEventListener('abort', abort);
  socket.on('close', () => {
    access.closed?.removeEventListener('abort', abort);
    fail(new Error('it closed the connection'), RejectedError);
  });
  return promise;
}

function toUnreachableError({ host, port }: Server, error: unknown): EngineUnavailableError {
  if (error instanceof EngineUnavailableError) return error;
  return unavailable(`${host}:${port} cannot be reached: ${messageOf(error)}`, 'definite', error);
}
