/** The explorer replaces parts of Node and plants mutants for its whole process, so these tests run it in child processes. */
import { execFile } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, it, onTestFinished } from 'vitest';
import { mutated } from '../simulation/plant.ts';
import { SEED } from '../support/seed.ts';
import { Checks } from './checks.ts';
import { EXCEPTIONS } from './exceptions.ts';
import { OF_THE_RACES } from './mutants.ts';
import { parseRace } from './race.ts';
import { formatFault, Names, parseFault } from './schedule.ts';
import { Scheduler } from './scheduler.ts';

const pathOf = (relative: string) => fileURLToPath(new URL(relative, import.meta.url));
const read = (relative: string) => readFileSync(pathOf(relative), 'utf8');
const RACES = readdirSync(pathOf('races')).map((name) => ({
  name,
  file: pathOf(`races/${name}`),
  ...parseRace(read(`races/${name}`)),
}));

const explore = (...options: string[]) => runNode(pathOf('main.ts'), ...options);

function runNode(...args: string[]): Promise<{ code: number; output: string }> {
  return new Promise((resolve) =>
    execFile(process.execPath, args, { maxBuffer: 2 ** 26 }, (error, out, err) =>
      resolve({ code: error === null ? 0 : error.code, output: out + err }),
    ),
  );
}

async function raceFile(text: string): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'pawl-race-'));
  onTestFinished(() => rm(folder, { recursive: true }));
  await writeFile(join(folder, 'race.txt'), text);
  return join(folder, 'race.txt');
}

describe('the kept races', { timeout: 180_000 }, () => {
  it('S1, S3, S6, S7, L2, L3, C1, J2: break no promise, and take the same steps when they are replayed', async () => {
    const files = RACES.map(({ file }) => file);
    // The second round runs in another order, so that nothing can depend on the runs before it.
    const { code, output } = await explore('--replay', ...files, ...files.toReversed());
    const runs = output.split(/^(?=scenario: )/m);
    expect(runs.filter((run) => !run.endsWith('No promise was broken.\n'))).toEqual([]);
    expect(runs.slice(files.length).toReversed()).toEqual(runs.slice(0, files.length));
    expect([code, runs.length]).toEqual([0, 2 * files.length]);
  });

  for (const { name, file, breaks } of RACES)
    it(`${breaks.split(':')[0]}: ${name} breaks the promise if its fix is taken out`, async () => {
      const { code, output } = await explore('--replay', '--unfixed', file);
      expect([code, output.trim().split('\n').at(-1)], output).toEqual([1, `breaks: ${breaks}`]);
    });

  it('cover every mutant of the explorer', () => {
    const used = RACES.flatMap(({ mutants }) => mutants);
    for (const mutation of OF_THE_RACES) {
      expect(used).toContain(mutation.defect);
      expect(mutated(mutation)).toContain(mutation.to);
    }
  });

  it('fail if a message that they name is never sent', async () => {
    const line = "lose A's ninth cancel to the store";
    const { code, output } = await explore(
      '--replay',
      await raceFile(`scenario: job with no server\n${line}`),
    );
    expect([code, output]).toEqual([2, expect.stringContaining(`The run never got to "${line}"`)]);
  });
});

describe('the search', { timeout: 180_000 }, () => {
  it('S1–S3, S6–S8, S12, L1, L3, L5, C1, J1, J2, J9, J10, G3, G5, R1, U3: a sample of every scenario breaks no promise', async () => {
    const { code, output } = await explore('--samples', '3', '--seed', String(SEED));
    expect(code, output).toBe(0);
  }, 600_000);

  it('S6: finds a planted defect, and prints a race that shows it again', async () => {
    const mutant = 'a client sends no second cancel after a late "queued"';
    const found = await explore('^lock-delay and abort with no server', '--first', '--mutant', mutant);
    const [race, breaks] = /^scenario: .+?^(breaks: S6.+?)$/ms.exec(found.output) ?? [];
    expect([found.code, race], found.output).toEqual([1, expect.any(String)]);
    const replayed = await explore('--replay', '--unfixed', await raceFile(race));
    expect(replayed).toEqual({ code: 1, output: expect.stringContaining(breaks) });
  });

  it('runs each schedule in exactly one share', async () => {
    const count = async (share: string) => {
      const { output } = await explore('^once that refuses', '--share', share);
      // Every share runs the schedule without faults.
      return Number(/(\d+) schedules in .+, complete/.exec(output)?.[1]) - 1;
    };
    expect((await count('1/2')) + (await count('2/2'))).toBe(await count('1/1'));
  });

  it('only stops at a violation in the run without faults if --first is given', async () => {
    const mutant = "a waiter doesn't ask again on a new connection";
    const options = ['^server shutdown with two', '--mutant', mutant, '--share', '1/100'];
    expect(await explore(...options, '--first')).toEqual({
      code: 1,
      output: expect.stringMatching(/^1 schedules/m),
    });
    const { code, output } = await explore(...options);
    expect([code, Number(/^(\d+) schedules/m.exec(output)[1]) > 1], output).toEqual([1, true]);
  });

  it('stops sampling if a scenario has too few messages that can take a fault', async () => {
    const result = await runNode(pathOf('sampling-child.ts'));
    expect(result).toEqual({ code: 0, output: '' });
  });

  it("doesn't pass if it runs out of time", async () => {
    const { code, output } = await explore('^job with no server', '--seconds', '0');
    expect([code, output]).toEqual([2, expect.stringContaining('OUT OF TIME')]);
  });

  it("doesn't pass if a scenario no longer reaches what it is about", async () => {
    const mutant = 'the fence accepts lower tokens';
    const { code, output } = await explore(
      '^fenced update with no server',
      '--faults',
      '0',
      '--mutant',
      mutant,
    );
    expect([code, output]).toEqual([1, expect.stringContaining('NEVER REACHED')]);
  });

  it.each(Object.entries(EXCEPTIONS))(
    'only allows that %s because the manual says so',
    (_, { page, sentence }) => {
      expect(read(`../../${page}`)).toContain(sentence);
    },
  );
});

describe('an exception', () => {
  const POLLING = 'a waiter finds its grant by polling';
  function setUp() {
    const scheduler = new Scheduler([], 0);
    const [a, b] = ['A', 'B'].map((name) => scheduler.newProcess(name, { isUser: true }));
    const [server, store] = ['S1', 'the store'].map((name) => scheduler.newProcess(name));
    const lose = (...place) => {
      scheduler.history.begin(place)();
      scheduler.history.noteLoss(place);
    };
    return { checks: new Checks(scheduler), lose, a, b, server, store };
  }

  it("doesn't excuse a user because another one has had a fault", () => {
    const { checks, lose, a, b, server } = setUp();
    lose(b, server);
    for (const [exception, { cause }] of Object.entries(EXCEPTIONS))
      expect(checks.excuses(exception, { process: a }), exception).toBe(cause === null);
    expect(checks.excuses(POLLING, { process: b })).toBe(true);
  });

  it("accepts a server's fault, unless it is of another kind or was over before the call", () => {
    const { checks, lose, a, server, store } = setUp();
    lose(server, store);
    expect(checks.excuses(POLLING, { process: a })).toBe(true);
    expect(checks.excuses(POLLING, { process: a, startedAtMs: 1 })).toBe(false);
    expect(checks.excuses('a fault that outlasts the TTL can lose a tick', { process: a })).toBe(false);
  });

  it('L3: covers an HTTP caller without IDs that has missed its grant and is still retrying', async () => {
    const fault = "hold A's first acquire to S1 until A gets no response, with late hang-ups";
    const race = await raceFile(`scenario: HTTP retry without IDs with one server\n${fault}`);
    const { code, output } = await explore('--replay', race);
    expect(code, output).toBe(0);
  });

  it('C1, J2, S6: covers stated limits that take two faults to reach', async () => {
    const races = [
      `scenario: exported lease with one server
       suspend the machine of S1 just before A's first transfer to S1, until C has hung up on S1 for the fourth time, with late hang-ups
       hold S1's third keepAlive response to A for 20 seconds`,
      `scenario: job behind a run with two servers
       suspend the machine of A just before S1's first granted notification to A, for 20 seconds
       pause A just before S1's first inspect response to A, for 20 seconds`,
      `scenario: job that is overtaken with no server
       hold the store's first grant commit response to A for 20 seconds
       pause A just before the store's first read response to A, for 20 seconds`,
      `scenario: job at its hold limit with no server
       suspend the machine of A just before the store's first grant commit response to A, until A's session has ended
       break the connection, but hold A's first removal commit to the store until A's first empty commit to the store has arrived`,
      `scenario: running job and close with no server
       lose A's first removal commit to the store
       hold A's second list to the store until A has closed`,
      `scenario: lock-delay and abort with one server
       hold S1's first grant commit to the store until A has hung up on S1 for the third time
       pause S1 just before A's first acquire to S1, until S1's first grant commit to the store has arrived, with late hang-ups`,
      `scenario: HTTP job by UUID with one server
       suspend the machine of S1 just before A's second acquire to S1, until B gets no response
       hold the store's fourth read response to S1 until S1's third removal commit to the store has arrived`,
      `scenario: job that is overtaken with one server
       pause S1 just before A's first release to S1, until A is told "ran"
       pause A just before S1's first keepAlive response to A, until B has queued for x`,
    ];
    const files = await Promise.all(races.map((race) => raceFile(race.replaceAll(/^ +/gm, ''))));
    const { code, output } = await explore('--replay', ...files);
    expect(code, output).toBe(0);
  });
});

describe('a schedule', () => {
  it('can use each line that the documentation shows', () => {
    const lines = [...read('../../docs/internals/explorer.md').matchAll(/^\| `(.+'s .+?)` \|/gm)];
    const faults = lines.map(([, line]) => parseFault(line));
    expect(faults.map(formatFault)).toEqual(lines.map(([, line]) => line));
    expect(new Set(faults.map(({ kind }) => kind)).size).toBe(6);
  });

  it("rejects a line without an ending, and a pause of a process that isn't the receiver", () => {
    for (const line of [
      "hold A's first cancel to S1",
      "pause B just before A's first cancel to S1, until B has x",
    ])
      expect(() => parseFault(line)).toThrow('is not a fault');
  });

  it('counts only the messages with the same sender, kind and receiver', () => {
    const names = new Names();
    names.message('A', 'cancel', 'S1');
    names.message('A', 'acquire', 'S1');
    names.message('A', 'cancel', 'S2');
    expect(names.message('A', 'cancel', 'S1')).toBe("A's second cancel to S1");
  });
});
