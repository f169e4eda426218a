import { connect as connectTcp } from 'node:net';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { WebSocket } from 'ws';
import { greeted, type RawSocket, running } from '../server/setup.ts';
import { bystander, CODE } from './bystander.ts';
import { anyJson, mutatedBytes, mutatedJson, mutatedText } from './mutations.ts';
import { message, withSession } from './valid-calls.ts';

/**
 * Sends a ping and waits for its answer. Then all earlier messages have been handled.
 *
 * @returns whether the connection is still open
 */
async function settled(raw: RawSocket): Promise<boolean> {
  const number = 1_000_000 + raw.messages.length;
  if (raw.socket.readyState !== WebSocket.OPEN) return false;
  raw.send({ id: number, method: 'ping' });
  return Promise.race([
    raw.answer(number).then(
      () => true,
      () => false,
    ),
    raw.closed.then(() => false),
  ]);
}

describe('a server that receives random input', () => {
  it('over WebSocket responds or disconnects with a known code, and keeps serving other clients', async () => {
    const { server, entries } = await running();
    const expectStillServing = await bystander(server.url);
    const keeper = await greeted(server.url);
    const session = await keeper.session(600_000);
    const whole = fc.array(message, { maxLength: 6 });
    const frame = fc.oneof(
      {
        weight: 4,
        arbitrary: fc
          .array(fc.oneof(message, mutatedJson(message)), { maxLength: 6 })
          .map((each) => JSON.stringify(each)),
      },
      { weight: 1, arbitrary: mutatedText(whole) },
      { weight: 1, arbitrary: anyJson.map((each) => JSON.stringify(each)) },
    );
    let raw = await greeted(server.url);
    let [answered, refused, cut] = [0, 0, 0];
    const judge = (messages: readonly Record<string, unknown>[]) => {
      for (const { id, error, event } of messages) {
        if (error !== undefined) {
          expect(error).toMatchObject({ code: expect.stringMatching(CODE), message: expect.any(String) });
          refused += 1;
        } else if (event === undefined) {
          expect(Number.isSafeInteger(id)).toBe(true);
          answered += 1;
        }
      }
    };
    await fc.assert(
      fc.property(fc.array(frame, { minLength: 1, maxLength: 4 }), async (frames) => {
        for (const each of frames) raw.socket.send(withSession(each, session));
        const isOpen = await settled(raw);
        judge(raw.messages.splice(0));
        if (isOpen) return;
        cut += 1;
        // The reasons why a server closes a connection: 4400 invalid message, 4401 wrong token, 4429 too many unknown sessions.
        expect([4400, 4401, 4429]).toContain((await raw.closed).code);
        raw = await greeted(server.url);
      }),
      { numRuns: 60 },
    );
    expect(Math.min(answered, refused, cut)).toBeGreaterThan(10);
    await expectStillServing();
    expect(entries.filter(({ level }) => level === 'error')).toEqual([]);
  });

  it('over raw TCP, before or after the handshake, sends no 5xx and keeps serving other clients', async () => {
    const { server, entries } = await running();
    const expectStillServing = await bystander(server.url);
    const upgrade = Buffer.from(
      'GET /v1/session HTTP/1.1\r\nHost: x\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Protocol: pawl.v1\r\n\r\n',
    );
    const ping = Buffer.from('[{"id":1,"method":"ping"}]');
    const frame = Buffer.concat([Buffer.of(0x81, 0x80 | ping.length, 0, 0, 0, 0), ping]);
    const plain = Buffer.from(
      'POST /v1/sessions HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nContent-Length: 2\r\n\r\n{}',
    );
    const bytes = fc.oneof(
      fc
        .tuple(fc.constant(upgrade), mutatedBytes(fc.constant<Uint8Array>(frame)))
        .map((parts) => Buffer.concat(parts)),
      mutatedBytes(fc.constantFrom<Uint8Array[]>(upgrade, plain)),
      fc.uint8Array({ maxLength: 60 }).map((each) => Buffer.from(each)),
    );
    await fc.assert(
      fc.property(bytes, async (each) => {
        const socket = connectTcp(server.port, '127.0.0.1');
        let heard = '';
        socket.on('data', (chunk) => {
          heard += chunk.toString('latin1');
        });
        socket.on('error', () => {});
        const closed = new Promise((resolve) => socket.once('close', resolve));
        // Close the client's side, so that the server answers at once.
        socket.end(each);
        await Promise.race([closed, new Promise((resolve) => setTimeout(resolve, 50))]);
        socket.destroy();
        for (const [, status = ''] of heard.matchAll(/^HTTP\/1\.1 (\d+) /gm)) {
          expect(Number(status)).toBeLessThan(500);
          if (Number(status) >= 400) expect(heard).toContain('"code":"PAWL_');
        }
      }),
      { numRuns: 60 },
    );
    await expectStillServing();
    expect(entries.filter(({ level }) => level === 'error')).toEqual([]);
  });
});
