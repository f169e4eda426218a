import { expect, it } from 'vitest';
import { Bench } from './cli.ts';

const bench = new Bench();
const run = (tick: string) => bench.run('run', 'job', '--tick', tick, '--', 'true');
const RAN = { code: 0, stderr: '' };

it.each([
  ['2026-02-30', 'a date that exists'],
  ['2026-03-01T03:00', 'with its zone'],
  ['2999-01-01', 'at most two days'],
  ['1772323200', 'same unit'],
])('the tick %s is refused, and the next one runs', async (tick, cause) => {
  expect(await run('2026-02-01')).toMatchObject(RAN);
  expect(await run(tick)).toMatchObject({
    code: 64,
    stderr: expect.stringMatching(`^pawl: --tick must be .*${cause}`),
  });
  expect(await run('2026-03-01')).toMatchObject(RAN);
});

it('J1: a tick that is skipped is told from one that is done, and runs after a reset', async () => {
  await run('2026-03-02');
  expect(await run('2026-03-02')).toMatchObject({
    code: 0,
    stderr: expect.stringContaining('"job" is done'),
  });
  const skipped = 'skipped, because the later tick 2026-03-02T00:00:00.000Z is done';
  expect(await run('2026-03-01')).toMatchObject({ code: 0, stderr: expect.stringContaining(skipped) });
  const { stdout } = await bench.run('reset-job', 'job', '--done-tick', '2026-02-28', '--json');
  expect(JSON.parse(stdout)).toEqual({
    name: 'job',
    previousTickMs: Date.UTC(2026, 2, 2),
    doneTickMs: Date.UTC(2026, 1, 28),
  });
  expect(await run('2026-03-01')).toMatchObject(RAN);
  expect((await bench.run('reset-job', 'job')).stdout).toContain('was 2026-03-01T00:00:00.000Z, and is none');
  expect(await run('1')).toMatchObject(RAN);
});
