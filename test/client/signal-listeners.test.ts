import { describe, expect, it } from 'vitest';
import { Bench } from '../cli/cli.ts';
import { quoted } from '../support/shell.ts';

const bench = new Bench();

/** Runs a program that sends itself `signal` inside a callback, after `inside` has run there. `later` runs at the top level. */
async function run(inside: string, { later = '', signal = 'SIGTERM' } = {}) {
  const program = `
    import { setTimeout as sleep } from 'node:timers/promises';
    import { connect } from 'pawl';
    import { memoryEngine } from 'pawl/engines/memory';
    const [pawl, other] = [await connect(memoryEngine()), await connect(memoryEngine())];
    const stop = () => Promise.all([pawl.close(), other.close()]).then(() => process.exit(1));
    const started = Promise.withResolvers();
    started.promise.then(() => { ${later} });
    await other.withLock('outer', () => pawl.withLock('inner', async () => {
      ${inside};
      started.resolve();
      await sleep(1);
      process.kill(process.pid, '${signal}');
      await sleep(500);
      console.log(await pawl.withLock('next', () => other.withLock('next', () => 'finished')));
    }));`;
  const node = `${process.execPath} --conditions=pawl-source --input-type=module`;
  return (await bench.shell(`exec ${node} -e ${quoted(program)}`).ended).stdout.trim();
}

describe('a plain close() in the listener of a process signal', () => {
  it('C8: waits for the callback that has added the listener', async () => {
    expect(await run("process.once('SIGINT', stop)", { signal: 'SIGINT' })).toBe('finished');
  });

  it('C8: waits for a callback in which a library has listened first', async () => {
    const later = "process.on('SIGTERM', stop)";
    expect(await run("process.on('SIGTERM', () => {})", { later })).toBe('finished');
  });

  it("doesn't keep the signal from ending the process once the listener is removed", async () => {
    expect(await run("process.on('SIGTERM', stop).off('SIGTERM', stop)")).toBe('');
  });
});
