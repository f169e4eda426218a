import { expect, it } from 'vitest';
import { memoryEngine } from '../../src/engines/memory/index.ts';
import { connect } from '../../src/index.ts';
import { ask, running } from '../server/setup.ts';
import { labelled, labelOf } from '../support/labels.ts';
import { CALLS, engine } from '../types/wrong-client-options.ts';

it.each(labelled(([, call]) => labelOf(call), CALLS))(
  'rejects a misspelled option in %s, and suggests %s',
  async (_, right, call) => {
    await using pawl = await connect(memoryEngine());
    await expect((async () => call(pawl))()).rejects.toMatchObject({
      code: 'PAWL_UNKNOWN_OPTION',
      message: expect.stringContaining(`did you mean ${right}?`),
    });
  },
);

it('lists the valid options when an unknown one resembles none of them', async () => {
  await using pawl = await connect(memoryEngine());
  const settings = { timeout: 5 } as object;
  const message = 'There is no option "timeout"; use one of these: ttlMs, waitMs, ';
  await expect(pawl.acquire('x', settings)).rejects.toThrow(message);
  // A store does not accept options of a server.
  await expect(connect(engine, { token: 'x' })).rejects.toThrow('There is no option "token"');
});

it.each([
  ['sessions', { ttl: 500 }, 'ttlMs'],
  ['sessions/s/keepalive', { request: [] }, 'requests'],
  ['locks/x/acquire', { session: 's', request: 'r', wait: 500 }, 'waitMs'],
  ['locks/x/release', { session: 's', request: 'r', tokens: '1' }, 'token'],
  ['locks/x/break', { token: '1', reasons: 'x' }, 'reason'],
])('suggests the right name for a misspelled HTTP field: POST %s %o', async (path, body, right) => {
  const { server } = await running();
  const { status, body: problem } = await ask(server.url, 'POST', `/v1/${path}`, body);
  expect({ status, ...(problem as object) }).toMatchObject({
    status: 400,
    code: 'PAWL_UNKNOWN_OPTION',
    detail: expect.stringContaining(`did you mean ${right}?`),
  });
});

it("elect doesn't suggest the options that it rejects", async () => {
  await using pawl = await connect(memoryEngine());
  const { message } = await pawl.elect('x', { fenced: true }, () => {}).catch((error) => error);
  expect(message).toContain('use one of these: ttlMs');
  expect(message).not.toMatch(/maxWaiters|preemptAfterMs/);
});

it('says where maxWaiters goes if it is in defaults', async () => {
  await expect(connect(memoryEngine(), { defaults: { maxWaiters: 10 } })).rejects.toMatchObject({
    code: 'PAWL_UNKNOWN_OPTION',
    parameter: 'maxWaiters',
    message: expect.stringContaining('Pass it to each call'),
  });
});

it.each([
  ['maxWaiters', 'limits.waitersPerLock'],
  ['sign', '--sequencer-key'],
])("names the server's setting if a client of a lock server gets %s", async (option, setting) => {
  const { server } = await running();
  await expect(connect(server.url, { [option]: 10 })).rejects.toThrow(setting);
});
