/* Just enough of each server's protocol for `opening-relay.ts` to name a client's requests, and to fail one of them. */

export interface WireProtocol {
  /** How many steps count as a connection's opening. That includes its first statements, which may choose a schema or role. */
  readonly steps: number;
  /** Reads the first request in `bytes`, unless too little has arrived. Only a request with a name is a step. */
  request(bytes: Buffer, index: number): { size: number; name?: string } | undefined;
  /** Returns a request that the server will reject without closing the connection. Otherwise, the client gets `farewell`. */
  spoil?(request: Buffer, name: string): Buffer | undefined;
  /** Replaces the server's error for a spoiled request. */
  reword?(response: Buffer, error: string): Buffer;
  /** Whether a response has arrived in full. By default, that is its first chunk. */
  isComplete?(response: Buffer): boolean;
  /** What the server says before it closes a connection, either unasked or in response to `request`. */
  farewell(request?: Buffer): Buffer;
}

const bytesOf = (text: string) => Buffer.from(text, 'latin1');
const replace = (bytes: Buffer, from: string | RegExp, to: string) =>
  bytesOf(bytes.toString('latin1').replace(from, to));

/** Names a statement by its first word, or by two if it changes a setting. */
const nameOfSql = (text: string) => /(set )?[a-z_]+/i.exec(text)?.[0];
/** Keeps the request's length, and leaves a login alone. */
const misspell = (request: Buffer, name: string) =>
  name === 'login' ? undefined : replace(request, name, 'x'.repeat(name.length));

const postgres: WireProtocol = {
  steps: 4,
  request(bytes) {
    if (bytes.length < 8 && (bytes[0] === 0 || bytes.length < 5)) return undefined;
    // The login and the question about TLS have no type, and the latter has 8 bytes.
    if (bytes[0] === 0)
      return { size: bytes.readUInt32BE(0), name: bytes.readUInt32BE(0) > 16 ? 'login' : undefined };
    const size = 1 + bytes.readUInt32BE(1);
    const [first, second] = bytes.toString('latin1', 5, size).split('\0');
    return { size, name: nameOfSql({ Q: first, P: second }[String.fromCharCode(bytes[0])] ?? '') };
  },
  spoil: misspell,
  isComplete(response) {
    let [at, type] = [0, ''];
    for (; at + 5 <= response.length; at += 1 + response.readUInt32BE(at + 1))
      type = String.fromCharCode(response[at]);
    // A client that only asks for a statement's description gets no "ready".
    return at === response.length && /[ZTn]/.test(type);
  },
  farewell(request) {
    const error = request
      ? 'C57P03\0Mthe database system is shutting down'
      : 'C57P01\0Mterminating connection due to administrator command';
    const fields = bytesOf(`SFATAL\0VFATAL\0${error}\0\0`);
    return Buffer.from([0x45, 0, 0, 0, 4 + fields.length, ...fields]);
  },
};

const [COM_QUERY, COM_STMT_PREPARE] = [3, 22];

const mysql: WireProtocol = {
  steps: 4,
  request(bytes, index) {
    if (bytes.length < 4) return undefined;
    const size = 4 + bytes.readUIntLE(0, 3);
    const isStatement = bytes[3] === 0 && [COM_QUERY, COM_STMT_PREPARE].includes(bytes[4]);
    return {
      size,
      name: index === 0 ? 'login' : nameOfSql(isStatement ? bytes.toString('latin1', 5, size) : ''),
    };
  },
  spoil: misspell,
  farewell(request) {
    const [errno, text] = request
      ? [1040, '#08004Too many connections']
      : [1053, '#08S01Server shutdown in progress'];
    const sequence = request ? request[3] + 1 : 0;
    return Buffer.from([3 + text.length, 0, 0, sequence, 0xff, errno & 0xff, errno >> 8, ...bytesOf(text)]);
  },
};

const redis: WireProtocol = {
  steps: 9,
  request(bytes) {
    const text = bytes.toString('latin1');
    let size = text.indexOf('\n') + 1;
    if (size === 0) return undefined;
    for (let left = Number.parseInt(text.slice(1), 10); left > 0; left -= 1) {
      const start = text.indexOf('\n', size) + 1;
      if (start === 0) return undefined;
      size = start + Number.parseInt(text.slice(size + 1), 10) + 2;
    }
    const name = text.split('\r\n', 3)[2].toUpperCase();
    // Whether a connection sends these depends on timing, and on Redis's cache of scripts.
    return { size, name: ['EVAL', 'TIME', 'UNSUBSCRIBE', 'QUIT'].includes(name) ? undefined : name };
  },
  spoil: () => bytesOf('*1\r\n$7\r\nspoiled\r\n'),
  reword: (response, error) => replace(response, /-ERR unknown command .spoiled.*/g, `-${error}`),
  farewell: () => bytesOf(''),
};

const mongodb: WireProtocol = {
  steps: 2,
  request(bytes) {
    if (bytes.length < 48) return undefined;
    // The command is the first key of a document, which begins later in the old kind of message that the handshake uses.
    const start = bytes.readInt32LE(12) === 2004 ? 44 : 26;
    const command = bytes.toString('latin1', start, bytes.indexOf(0, start));
    // The pool decides which command a new connection gets.
    return {
      size: bytes.readInt32LE(0),
      name: /^(ismaster|hello)$/i.test(command) ? command : 'the first command',
    };
  },
  spoil: (request) =>
    Buffer.from(request).fill('x', ...(request.readInt32LE(12) === 2004 ? [44, 45] : [26, 27])),
  farewell: () => bytesOf(''),
};

const [HEADERS_FRAME, GOAWAY_FRAME] = [1, 7];

const etcd: WireProtocol = {
  steps: 2,
  request(bytes, index) {
    if (index === 0) return { size: 24, name: 'the preface of HTTP/2' };
    if (bytes.length < 9) return undefined;
    return {
      size: 9 + bytes.readUIntBE(0, 3),
      name: bytes[3] === HEADERS_FRAME ? 'the first call' : undefined,
    };
  },
  farewell: () => Buffer.from([0, 0, 8, GOAWAY_FRAME, ...Buffer.alloc(13)]),
};

/** A ZooKeeper that doesn't serve closes the connection without a word. */
const zookeeper: WireProtocol = {
  steps: 2,
  request: (bytes, index) =>
    bytes.length < 4
      ? undefined
      : { size: 4 + bytes.readUInt32BE(0), name: index === 0 ? 'login' : 'the first request' },
  farewell: () => bytesOf(''),
};

export const PROTOCOLS = { postgres, mysql, mariadb: mysql, redis, mongodb, etcd, zookeeper };
