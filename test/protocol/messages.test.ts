import { describe, expect, it } from 'vitest';
import { memoryGuarantees } from '../../src/engines/memory/index.ts';
import type { Call } from '../../src/protocol/calls.ts';
import {
  hello,
  readCall,
  readHello,
  readResponse,
  readSessionEvent,
  type SessionEvent,
  writeCall,
  writeResponse,
  writeSessionEvent,
} from '../../src/protocol/messages.ts';
import type { GrantedLock } from '../../src/protocol/service.ts';
import { MAX_TOKEN } from '../../src/tokens/token.ts';

/** Names and signatures with unusual characters. */
const ODD = ['plain', 'a"b', 'back\\slash', 'line\n\u2028', '{"x":1}', '\u0000', 'Ö😀', '__proto__'];
const grants: GrantedLock[] = ODD.flatMap((name, slot) => [
  { name, mode: 'exclusive', slot, token: MAX_TOKEN },
  { name, mode: 'shared', slot, token: 1n, sequencer: name },
]);

describe('messages from the server', () => {
  it('preserve grants whose names and signatures have special characters', () => {
    const { id, result } = JSON.parse(writeResponse(7, 'acquire', { kind: 'granted', grants }));
    expect(id).toBe(7);
    expect(readResponse('acquire', result)).toEqual({ kind: 'granted', grants });
    const moved = JSON.parse(writeResponse(7, 'transfer', { kind: 'transferred', grants }));
    expect(readResponse('transfer', moved.result)).toEqual({ kind: 'transferred', grants });
  });

  it.each<SessionEvent>([
    { kind: 'granted', request: 'r"\\\n', grants },
    { kind: 'broken', request: 'r"\\\n', name: 'a"b', reason: 'line\n\u2028' },
  ])('preserve events that have special characters: $kind', (event) => {
    const message = JSON.parse(writeSessionEvent('s-1', event));
    expect([message.event, message.session, readSessionEvent(message)]).toEqual(['session', 's-1', event]);
  });

  it.each([1, 3])(
    'a client rejects a hello with protocol version %s, and says which side to upgrade',
    (protocol) => {
      const limits = { frameBytes: 1, messagesPerFrame: 1, requestsInFlight: 1 };
      const greeting = {
        event: 'hello',
        protocol: 2,
        guarantees: memoryGuarantees,
        limits,
      } as const;
      const written = JSON.parse(hello.write(greeting));
      expect(readHello(written)).toEqual(greeting);
      const message = `upgrade the ${protocol === 3 ? 'client' : 'server'}`;
      expect(() => readHello({ ...written, protocol })).toThrow(message);
    },
  );
});

const id = { session: 's', request: 'r' };

function acquire(name: string, owner = {}): Call {
  const locks = [{ name, mode: 'exclusive', permits: null }] as const;
  return { method: 'acquire', ...id, locks, wait: true, owner, lockDelayMs: 0, barging: false };
}

describe('a request', () => {
  it('omits default values when it is written, and restores them when it is read', () => {
    const call = acquire('x');
    const message = JSON.parse(writeCall(1, call));
    const params = { ...id, locks: [{ name: 'x' }], wait: true, owner: {} };
    expect(message).toEqual({ id: 1, method: 'acquire', params });
    expect(readCall(message)).toEqual(call);
  });

  it('preserves lock names that need JSON escaping', () => {
    for (const name of ['"', '\\', 'a"b', '\n', '\u0000', '\u007f', '\u2028', 'é', '🔒', '}],"x":[{', ' '])
      expect(readCall(JSON.parse(writeCall(1, acquire(name))))).toEqual(acquire(name));
  });

  it('carries its own owner, not that of an earlier request', () => {
    const [one, other] = [{ host: 'a' }, { host: 'b' }];
    for (const owner of [one, other, one, { ...one }, {}])
      expect(JSON.parse(writeCall(1, acquire('x', owner))).params.owner).toEqual(owner);
  });
});
