import { describe, expect, it } from 'vitest';
import { World } from '../client/world.ts';

const ASKED = { finishRequested: true };
const CALLS = [
  { name: 'requestFinish', call: (pawl) => pawl.requestFinish('x'), holders: [ASKED, ASKED] },
  {
    name: 'requestFinish with a token',
    call: (pawl, { token }) => pawl.requestFinish('x', { token }),
    holders: [ASKED, ASKED],
  },
  {
    name: 'breakLock',
    call: (pawl, { token, slot }) => pawl.breakLock('x', { token, slot, reason: 'It hangs.' }),
    holders: [{}],
  },
];

async function sharedByTwo() {
  const world = new World();
  const [{ pawl }, operator] = [world.process(), world.process()];
  for (let count = 0; count < 2; count += 1) await pawl.acquire('x', { mode: 'shared' });
  const readHolders = async () => (await pawl.inspect('x')).holders;
  return { world, operator, readHolders, before: await readHolders() };
}

describe.each(CALLS)('$name in an outage', ({ call, holders }) => {
  it('C5: has an indefinite outcome if its response is lost and no retry can connect', async () => {
    const { world, operator, readHolders, before } = await sharedByTwo();
    operator.faults.onCall = (method) => {
      operator.faults.unreachable = method === 'commit';
      return method === 'commit' ? { kind: 'lost' } : undefined;
    };
    const error = await world.failure(call(operator.pawl, before[0]));
    expect(await readHolders()).toMatchObject(holders);
    expect(error).toMatchObject({ code: 'PAWL_ENGINE_UNAVAILABLE', outcome: 'indefinite', retryable: true });
  });

  it('C5: has a definite outcome if no attempt has reached the store', async () => {
    const { world, operator, readHolders, before } = await sharedByTwo();
    operator.faults.onCall = (method) => (method === 'commit' ? { kind: 'refused' } : undefined);
    const error = await world.failure(call(operator.pawl, before[0]));
    expect((await readHolders()).filter(({ finishRequested }) => !finishRequested)).toHaveLength(2);
    expect(error).toMatchObject({ code: 'PAWL_ENGINE_UNAVAILABLE', outcome: 'definite' });
  });
});
