import { once } from 'node:events';
import { stripTypeScriptTypes } from 'node:module';
import express from 'express';
import { expect, it, onTestFinished } from 'vitest';
import { memoryEngine } from '../../src/engines/memory/index.ts';
import { connect, isPawlError } from '../../src/index.ts';
import { World } from '../client/world.ts';
import { CHECKOUT } from '../samples/assemble.ts';

it('the lock hook cuts off a hung callback, and returns a result despite a lost lease (examples/other-libraries.md)', async () => {
  const world = new World();
  const { pawl } = world.process();
  const [source] = /const requestLock =[^`]+/.exec(CHECKOUT.read('examples/other-libraries.md'));
  const requestLock = new Function(
    'pawl',
    'isPawlError',
    `${stripTypeScriptTypes(source)} return requestLock`,
  )(pawl, isPawlError);
  const hung = requestLock('x', () => new Promise(() => {}));
  expect(await world.failure(hung, 60_000)).toMatchObject({ code: 'PAWL_LEASE_LOST' });

  const refreshed = requestLock('x', async () => {
    const [{ token }] = (await pawl.inspect('x')).holders;
    await pawl.breakLock('x', { token, reason: 'test' });
    return 'new token';
  });
  expect(await world.settle(refreshed)).toBe('new token');
});

it("Express only keeps a lock that is taken inside the route's handler (examples/other-libraries.md)", async () => {
  await using pawl = await connect(memoryEngine());
  const countHolders = async (name) => (await pawl.inspect(name)).holders.length;
  const server = express()
    .use((_request, _response, next) => pawl.withLock('middleware', () => next()))
    .get('/', (_request, response) =>
      pawl.withLock('handler', async () => {
        await expect.poll(() => countHolders('middleware')).toBe(0);
        response.json(await countHolders('handler'));
      }),
    )
    .listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  expect(await (await fetch(`http://127.0.0.1:${server.address().port}`)).json()).toBe(1);
});
