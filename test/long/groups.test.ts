import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { runGroups } from './groups.ts';

const sh = (script: string) => ['sh', '-c', script];

async function run(groups, settings = {}) {
  const folder = mkdtempSync(join(tmpdir(), 'pawl-groups-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const hasPassed = await runGroups(Object.entries(groups), { seed: '7', folder, print() {}, ...settings });
  return { hasPassed, log: (name: string) => readFileSync(join(folder, `${name}.log`), 'utf8') };
}

describe('the runner of the long tests', () => {
  it('passes if every group does, and gives each the seed', async () => {
    const { hasPassed, log } = await run({ first: [sh('echo "got $PAWL_SEED"')] });
    expect(hasPassed).toBe(true);
    expect(log('first')).toContain('got 7');
  });

  it('runs everything once after a failure, keeps the output, and says how to repeat the failed groups', async () => {
    const { hasPassed, log } = await run({
      first: [sh('echo broken >&2; exit 3'), sh('sleep 0.1; echo finished')],
      killed: [sh('kill -9 $$')],
      missing: [['no-such-program']],
      last: [sh('echo fine')],
    });
    expect(hasPassed).toBe(false);
    expect(
      log('first')
        .match(/broken|finished/g)
        .toSorted(),
    ).toEqual(['broken', 'finished']);
    expect(log('last')).toContain('fine');
    expect(log('summary')).toMatch(/code 3.*SIGKILL.*passed +last/s);
    expect(log('summary').match(/(?<=Repeat: PAWL_SEED=7 npm run test:long -- ).*/g)).toEqual([
      'first',
      'killed',
      'missing',
    ]);
  });

  it('keeps the output and writes the summary if it is interrupted', async () => {
    const interruption = new AbortController();
    const print = (text) => String(text).includes('started') && interruption.abort();
    const groups = { first: [sh('echo started; exec sleep 600')], last: [sh('true')] };
    const { hasPassed, log } = await run(groups, { print, signal: interruption.signal });
    expect(hasPassed).toBe(false);
    expect(log('first')).toContain('started');
    expect(log('summary')).toMatch(/was interrupted.*not run +last/s);
  });
});
