import { writeFileSync } from 'node:fs';
import { describe, expect, it, onTestFinished } from 'vitest';
import { connect } from '../../src/index.ts';
import { Bench } from './cli.ts';

const bench = new Bench();

async function connected() {
  const pawl = await connect(bench.db, { log() {} });
  onTestFinished(() => pawl.close());
  return pawl;
}

describe('pawl ls', () => {
  it('prints a name that inspect, request-finish and break accept', async () => {
    const { token } = await (await connected()).acquire('invoice:42\n\u200e');
    const [copied] = (await bench.run('ls', 'invoice')).stdout.split('\n')[1].split(' ');
    expect(copied).toBe('invoice:42\\u{a}\\u{200e}');
    expect((await bench.run('inspect', copied)).stdout).toContain('held by');
    expect((await bench.run('request-finish', copied)).stdout).toContain('Asked the holder');
    expect((await bench.run('break', copied, '--token', `${token}`, '--reason', 'it hangs')).code).toBe(0);
  });

  it('prints a name that really has such a code, and the other commands prefer that lock', async () => {
    const pawl = await connected();
    const [{ token }] = [await pawl.acquire('a\\u{a}'), await pawl.acquire('a\n')];
    expect((await bench.run('inspect', 'a\\u{a}')).stdout).toContain(`${token}`);
  });

  it('leaves out idle jobs, and reset-job accepts their escaped names', async () => {
    await (await connected()).oncePer('report\n', Date.UTC(2026, 0), () => {});
    expect((await bench.run('ls', 'report')).stdout).toContain('No lock');
    expect((await bench.run('reset-job', 'report\\u{a}')).stdout).toContain('was 2026-01-01');
  });
});

describe('large input', () => {
  it.each(
    [
      ['advise', '--pauses', '12.5\n'.repeat(1_100_000), 'limit of 5 MiB'],
      ['serve', '--auth', `[${'{},'.repeat(1_000_000)}{}]`, 'more than 1000000 objects'],
    ].map(([command, flag, text, cause]) => ({ command, flag, text, cause })),
  )('is rejected in the file for pawl $command $flag', async ({ command, flag, text, cause }) => {
    writeFileSync(bench.path('large'), text);
    expect((await bench.run(command, flag, bench.path('large'))).stderr).toContain(cause);
  });

  it("isn't echoed in full by an error", async () => {
    const long = 'x'.repeat(60_000);
    writeFileSync(bench.path('config'), JSON.stringify({ [long]: 1 }));
    for (const args of [
      ['top', '--every', long],
      ['serve', '--config', bench.path('config')],
      [long],
      ['ls', `--${long}`],
    ])
      expect((await bench.run(...args)).stderr.length).toBeLessThan(5000);
  });
});
