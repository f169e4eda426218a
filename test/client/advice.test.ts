import { describe, expect, it } from 'vitest';
import * as fenceErrors from '../../src/fences/index.ts';
import * as pawlExports from '../../src/index.ts';
import { warningsOf } from '../support/warnings.ts';
import { World } from './world.ts';

const HOUR = 3_600_000;

describe('input that has no effect, or not the intended one', () => {
  it('pawl.on rejects an unknown event, and lists the events', () => {
    const { pawl } = new World().process();
    expect(() => pawl.on('leaseLost', () => {})).toThrow(/no event "leaseLost".*atRisk, lost/);
  });

  it.each([
    ['at different times get one warning', HOUR / 5, 1],
    ['within a minute get none', 12_000, 0],
  ])(
    'warnings about unaligned ticks: instances that call a job with everyMs %s',
    async (name, apartMs, expected) => {
      const given = warningsOf('PAWL_TICKS_NOT_ALIGNED');
      const world = new World();
      const replicas = Array.from({ length: 5 }, () => world.process().pawl);
      for (let hour = 0; hour < 3; hour += 1) {
        for (const pawl of replicas) {
          await pawl.oncePer(`${name} ${World.node}`, { everyMs: HOUR }, () => {});
          await world.advance(apartMs);
        }
        await world.advance(HOUR - 5 * apartMs);
      }
      expect(given).toEqual(Array(expected).fill(expect.stringMatching(/setInterval/)));
    },
  );

  it('waitMs limits the wait of an election candidate, even during an outage', async () => {
    const world = new World();
    const [a, b] = [world.process(), world.process()];
    await a.pawl.acquire('x');
    const elect = () =>
      world.failure(
        b.pawl.elect('x', { waitMs: 2000 }, () => {}),
        4000,
      );
    expect(await elect()).toMatchObject({ code: 'PAWL_ACQUIRE_TIMEOUT' });
    b.faults.unreachable = true;
    expect(await elect()).toMatchObject({ code: 'PAWL_ENGINE_UNAVAILABLE' });
  });
});

it('`pawl` exports the errors of the fences', () => {
  const classes = Object.entries(fenceErrors).filter(([name]) => name.endsWith('Error'));
  expect({ ...pawlExports }).toMatchObject(Object.fromEntries(classes));
  for (const [, each] of classes) expect(each.prototype).toBeInstanceOf(pawlExports.PawlError);
});
