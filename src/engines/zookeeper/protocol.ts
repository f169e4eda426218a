import { JuteReader, JuteWriter } from './jute.ts';

/** The type numbers of the requests that the engine sends. */
export const OPERATION = {
  create: 1,
  delete: 2,
  getData: 4,
  setData: 5,
  getChildren: 8,
  sync: 9,
  ping: 11,
  check: 13,
  multi: 14,
  removeWatches: 18,
  createContainer: 19,
  multiRead: 22,
  auth: 100,
  addWatch: 106,
  closeSession: -11,
} as const;

/** The error codes of ZooKeeper that the engine handles. */
export const CODE = {
  ok: 0,
  noNode: -101,
  noAuth: -102,
  badVersion: -103,
  nodeExists: -110,
  invalidAcl: -114,
} as const;

const CODE_NAMES: Readonly<Record<number, string>> = {
  [-1]: 'system error',
  [-2]: 'runtime inconsistency',
  [-4]: 'connection loss',
  [-5]: 'marshalling error',
  [-6]: 'unimplemented',
  [-7]: 'operation timeout',
  [-8]: 'bad arguments',
  [-101]: 'no node',
  [-102]: 'not authenticated for this node',
  [-103]: 'bad version',
  [-108]: 'no children for ephemerals',
  [-110]: 'node exists',
  [-111]: 'not empty',
  [-112]: 'session expired',
  [-114]: 'invalid ACL',
  [-115]: 'authentication failed',
  [-118]: 'session moved',
  [-119]: 'not read-only',
  [-125]: 'quota exceeded',
  [-127]: 'throttled',
};

/** Describes an error code of ZooKeeper in words. */
export function codeInWords(code: number): string {
  return `${CODE_NAMES[code] ?? 'error'} (${code})`;
}

/** The kinds of ZooKeeper nodes that Pawl creates. */
export const NODE = { persistent: 0, ephemeral: 1, persistentSequential: 2, container: 4 } as const;

/** The kinds of changes that a watch reports. */
export const EVENT = { created: 1, deleted: 2, changed: 3 } as const;

/** As the `version` of an operation, this number accepts any version. */
export const ANY_VERSION = -1;

/** The data of a node that stores nothing, or the body of a request without arguments. */
export const EMPTY = Buffer.alloc(0);

/** One entry of an access control list. */
export interface Acl {
  /** The sum of the allowed actions: read 1, write 2, create 4, delete 8, admin 16. */
  readonly permissions: number;
  readonly scheme: string;
  readonly id: string;
}

/** What ZooKeeper reports about a node, as far as the engine uses it. */
export interface Stat {
  readonly createdZxid: bigint;
  readonly modifiedZxid: bigint;
  /** ZooKeeper's version number of the node's data. It starts at 0 and rises by 1 with each change of the data. */
  readonly dataVersion: number;
  readonly ephemeralOwner: bigint;
  /** The number of child nodes. */
  readonly children: number;
}

/** One operation of a `multi` request. */
export interface Operation {
  readonly type: number;
  readonly path: string;
  readonly body: Buffer;
}

/** The result of one operation of a `multi` or `multiRead` request. */
export interface PartResult {
  readonly code: number;
  readonly stat?: Stat;
  readonly data?: Buffer;
  readonly children?: readonly string[];
}

export function encodeAcl(acl: readonly Acl[]): Buffer {
  const out = new JuteWriter().int(acl.length);
  for (const { permissions, scheme, id } of acl) out.int(permissions).text(scheme).text(id);
  return out.bytes();
}

/**
 * Creates a node.
 *
 * @param acl the result of {@link encodeAcl}.
 * @param kind one of {@link NODE}.
 */
export function createOperation(path: string, data: Uint8Array, acl: Buffer, kind: number): Operation {
  const body = new JuteWriter().text(path).buffer(data).raw(acl).int(kind).bytes();
  return { type: kind === NODE.container ? OPERATION.createContainer : OPERATION.create, path, body };
}

export function setOperation(path: string, data: Uint8Array, version: number): Operation {
  const body = new JuteWriter().text(path).buffer(data).int(version).bytes();
  return { type: OPERATION.setData, path, body };
}

export function deleteOperation(path: string): Operation {
  return { type: OPERATION.delete, path, body: new JuteWriter().text(path).int(ANY_VERSION).bytes() };
}

export function checkOperation(path: string, version: number): Operation {
  return { type: OPERATION.check, path, body: new JuteWriter().text(path).int(version).bytes() };
}

/** Reads a node's data. Does not create a watch. */
export function dataOperation(path: string): Operation {
  return { type: OPERATION.getData, path, body: new JuteWriter().text(path).bool(false).bytes() };
}

/** Lists a node's children. Does not create a watch. */
export function childrenOperation(path: string): Operation {
  return { type: OPERATION.getChildren, path, body: new JuteWriter().text(path).bool(false).bytes() };
}

/** The number of bytes before each operation in a `multi` or `multiRead` request. */
export const HEAD_BYTES = 9;

/** Encodes several operations as one `multi` or `multiRead` request. */
export function encodeMulti(operations: readonly Operation[]): Buffer {
  const out = new JuteWriter();
  for (const { type, body } of operations) out.int(type).bool(false).int(-1).raw(body);
  return out.int(-1).bool(true).int(-1).bytes();
}

/** Reads the results of a `multi` or `multiRead` request. */
export function decodeMulti(body: JuteReader): PartResult[] {
  const results: PartResult[] = [];
  for (;;) {
    const type = body.int();
    const done = body.bool();
    body.int();
    if (done) return results;
    results.push(decodePart(type, body));
  }
}

function decodePart(type: number, body: JuteReader): PartResult {
  switch (type) {
    case OPERATION.getData: {
      const data = body.buffer();
      return { code: CODE.ok, data, stat: decodeStat(body) };
    }
    case OPERATION.getChildren:
      return { code: CODE.ok, children: body.texts() };
    case OPERATION.setData:
      return { code: CODE.ok, stat: decodeStat(body) };
    case OPERATION.create:
      body.text();
      return { code: CODE.ok };
    case OPERATION.createContainer:
      body.text();
      return { code: CODE.ok, stat: decodeStat(body) };
    case OPERATION.delete:
    case OPERATION.check:
      return { code: CODE.ok };
    case -1:
      return { code: body.int() };
    default:
      throw new RangeError(`a response of the unknown type ${type}`);
  }
}

function decodeStat(body: JuteReader): Stat {
  const createdZxid = body.long();
  const modifiedZxid = body.long();
  body.long();
  body.long();
  const dataVersion = body.int();
  body.int();
  body.int();
  const ephemeralOwner = body.long();
  body.int();
  const children = body.int();
  body.long();
  return { createdZxid, modifiedZxid, dataVersion, ephemeralOwner, children };
}

/** The server's response to the first message of a connection. */
export interface Welcome {
  /** The session timeout that the server grants, in ms. 0 if the requested session has expired. */
  readonly timeoutMs: number;
  readonly session: ZkSession;
}

/** The id and password of a ZooKeeper session. A client needs both of them to continue the session. */
export interface ZkSession {
  readonly id: bigint;
  readonly password: Buffer;
}

/** Pass this instead of an existing session to open a new one. */
export const NEW_SESSION: ZkSession = { id: 0n, password: Buffer.alloc(16) };

export function encodeHello(lastZxid: bigint, timeoutMs: number, session: ZkSession): Buffer {
  return new JuteWriter()
    .int(0)
    .long(lastZxid)
    .int(timeoutMs)
    .long(session.id)
    .buffer(session.password)
    .bool(false)
    .bytes();
}

export function decodeWelcome(frame: Buffer): Welcome {
  const body = new JuteReader(frame);
  body.int();
  const timeoutMs = body.int();
  const id = body.long();
  return { timeoutMs, session: { id, password: Buffer.from(body.buffer()) } };
}
