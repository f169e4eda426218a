import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { Readable, Writable } from 'node:stream';
import { stripVTControlCharacters } from 'node:util';
import { expect, it, vi } from 'vitest';
import { assembly } from '../src/assembly.ts';
import { blocks, withPrerequisites } from '../src/blocks/index.ts';
import { type LabOptions, labCommand } from '../src/command.ts';
import type { Changes, Shown } from '../src/lesson.ts';
import { HELP } from '../src/main.ts';
import { verify } from '../src/verify/index.ts';

async function lab(options: Partial<LabOptions> = {}, input = '', isTTY = false) {
  vi.stubEnv('FORCE_COLOR', undefined);
  let text = '';
  const stdout = new Writable({
    write(chunk, _encoding, done) {
      text += chunk;
      done();
    },
  });
  Object.assign(stdout, { isTTY });
  const all = {
    quiet: false,
    verify: false,
    json: false,
    list: false,
    predict: false,
    markdown: false,
    changes: {},
    ...options,
  };
  const code = await labCommand(all, { stdin: Readable.from([input]), stdout });
  return { code, text };
}

it('prints all blocks in order and then the assembly, with the same output every time', async () => {
  const { code, text } = await lab();
  const titles = [...text.matchAll(/^Block (\d+): /gm)].map((match) => Number(match[1]));
  expect(titles).toEqual(Array.from({ length: 16 }, (_, i) => i + 1));
  expect(text.indexOf('\nThe assembly\n')).toBeGreaterThan(text.indexOf('\nBlock 16'));
  expect(code).toBe(0);
  expect((await lab()).text).toBe(text);
});

it('prints one block together with its prerequisites, and rejects an unknown block number', async () => {
  expect(withPrerequisites(4).map((block) => block.number)).toEqual([1, 2, 3, 4]);
  const { text } = await lab({ block: 4 });
  expect([...text.matchAll(/^Block (\d+)/gm)].map((match) => match[1])).toEqual(['1', '2', '3', '4']);
  expect(text).not.toMatch(/^The assembly$/m);
  await expect(lab({ block: 17 })).rejects.toThrow(
    expect.objectContaining({ code: 'PAWL_INVALID_ARGUMENT' }),
  );
  await expect(lab({ block: 0 })).rejects.toThrow(expect.objectContaining({ code: 'PAWL_INVALID_ARGUMENT' }));
});

it('prints only the assembly with --quiet, the block list with --list, and JSON with --json', async () => {
  expect((await lab({ quiet: true })).text).toMatch(/^The assembly/);
  expect((await lab({ list: true })).text.match(/^ ?\d+ {2}/gm)).toHaveLength(16);
  const data = JSON.parse((await lab({ json: true })).text);
  expect(data.blocks).toHaveLength(16);
  expect(data.assembly.figures.rows[1]).toMatchObject({ design: 'lease only', lost: 641 });
  expect(JSON.parse((await lab({ list: true, json: true })).text)).toHaveLength(16);
});

it('--verify recomputes the claims and reports how many hold', async () => {
  const { code, text } = await lab({ verify: true });
  expect(text).toMatch(/21 of 21 claims hold/);
  expect(code).toBe(0);
  expect(JSON.parse((await lab({ verify: true, json: true })).text)).toHaveLength(21);
});

it('prints each claim as a sentence, followed by its result', async () => {
  const printed = (await lab({ verify: true })).text.replaceAll(/\s+/g, ' ');
  for (const { about, claim, measured } of verify()) {
    expect(claim).toMatch(/^[A-Z].*\.$/);
    expect(printed).toContain(`holds ${about} ${claim} Result: ${measured}`);
  }
});

it('--predict asks a question before each block, and then shows the measured result', async () => {
  const said = ['all ten', '100', 'B', 'yes', '2%'];
  const { text } = await lab({ predict: true }, `${said.join('\n')}\n`);
  const measured = [
    '3 clients finish',
    'The value is 200',
    'The value is 100',
    'The data is safe if',
    '16.53%',
  ];
  for (const [i, each] of said.entries()) {
    const from = text.indexOf(`You said: ${each}\nMeasured: ${measured[i]}`);
    expect(from).toBeGreaterThan(text.indexOf(`\nBlock ${i}:`));
    expect(text.indexOf(`\nBlock ${i + 1}:`)).toBeGreaterThan(from);
  }
  // After the last line of the input, the lab asks no more questions, but it still shows the lessons.
  expect(text.match(/What do you think/g)).toHaveLength(6);
  expect(text).toMatch(/^The assembly$/m);
});

it('gives an answer to every question', async () => {
  const answers = await Promise.all([...blocks, assembly].map(({ question }) => question.answer()));
  expect(answers).toEqual([
    '3 clients finish: those that took the lock before client 3.',
    "The value is 200: client A has overwritten client B's value.",
    "The value is 100: the storage has rejected client A's write.",
    'The data is safe if the pause comes before the check. The data is still wrong if the pause comes between the check and the write.',
    '16.53% of the clients are still working when their lease expires.',
    'No: client A sends its write to the storage, not to the lock service.',
    'The client sends 1,700 renewals for separate locks, or 17 renewals for one session.',
    'The clients finish 500 tasks in a second.',
    'Client A must wait for 10 s, until its own first lease expires.',
    "The balance is 150: client A's deposit of 200 is lost.",
    'The storage accepts writes from the old holder.',
    'The storage rejects 18 writes.',
    'Only 1 of the 20,000 clients still writes after its lease has expired.',
    'There are 1,275 wake-ups.',
    'Yes, for example if the network needs 0.5 s to deliver the write.',
    'Every time, and for 25.2 ms on average.',
    'The check misses 1.2% of the stale writes after 1 ms, and 72.5% after 1 s.',
  ]);
});

it('reruns a block with the TTL, pause and gap that the user passes', async () => {
  const rows = async (changes: Changes, block?: number) =>
    JSON.parse((await lab({ changes, block, json: true })).text).flatMap((each: Shown) => each.table.rows);
  const lost = { text: 'B lost', good: false };
  const safe = { text: 'safe', good: true };
  expect(await rows({ ttlS: 5, pauseS: 7 }, 2)).toEqual([['nobody', '5 s', '7 s', '0 s', 'BA', 200, lost]]);
  expect(await rows({ ttlS: 8, pauseS: 7 }, 2)).toEqual([['nobody', '8 s', '7 s', '0 s', 'A', 200, safe]]);
  expect(await rows({ gapS: 12 }, 4)).toEqual([
    ['A itself', '10 s', '0 s', '12 s', 'BA', 200, lost],
    ['the fence', '10 s', '0 s', '12 s', 'B', 100, safe],
  ]);
  expect(await rows({ ttlS: 2 }, 5)).toEqual([['2 s', '3.69%', '1.8 ms']]);
  expect(await rows({ ttlS: 3 }, 1)).toEqual([['3 s', 9, '3 s']]);
  expect((await lab({ changes: { gapS: 1 } })).text).toMatch(/72\.5%/);
  await expect(lab({ changes: { ttlS: 2 }, block: 14 })).rejects.toThrow(/blocks 1, 2, 3, 4, 5/);
});

it('fits into 80 columns, and has colours in a terminal only', async () => {
  const outputs = [HELP];
  for (const options of [
    { verify: true },
    { list: true },
    { predict: true },
    { changes: { ttlS: 5, gapS: 0.123 }, block: 4 },
  ]) {
    const { text } = await lab(options, '\n'.repeat(20));
    expect(stripVTControlCharacters(text)).toBe(text);
    const coloured = (await lab(options, '\n'.repeat(20), true)).text;
    expect(stripVTControlCharacters(coloured)).toBe(text);
    outputs.push(text);
  }
  expect(outputs.flatMap((text) => text.split('\n')).filter((line) => line.length > 80)).toEqual([]);
  expect((await lab({}, '', true)).text).toContain('\u001b[31msplit brain');
});

it("only explains lines of code that exist in the lab's source", () => {
  const folder = new URL('../src/', import.meta.url);
  const sources = readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith('.ts') && !path.includes('torture'))
    .map((path) => readFileSync(new URL(path, folder), 'utf8'))
    .join('\n');
  for (const { code } of [...blocks, assembly].flatMap((chapter) => chapter.lines)) {
    // Each line must appear twice in the sources: in the explanation, and in the code that is explained.
    expect(sources.split(code).length, code).toBeGreaterThan(2);
  }
});

it('--plot writes SVG charts that support light and dark mode', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'pawl-plot-'));
  try {
    const { text } = await lab({ plot: join(folder, 'new') });
    expect(text.trimEnd().split('\n')).toHaveLength(3);
    for (const name of readdirSync(join(folder, 'new'))) {
      const svg = readFileSync(join(folder, 'new', name), 'utf8');
      expect(svg).toContain('prefers-color-scheme: dark');
      expect(svg).not.toMatch(/NaN|Infinity|undefined/);
      expect(svg.match(/<polyline/g)).toHaveLength(2);
    }
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
});

it('docs/lab is what the lab prints and draws', async () => {
  const docs = new URL('../../../docs/lab/', import.meta.url);
  const folder = mkdtempSync(join(tmpdir(), 'pawl-docs-'));
  try {
    const drawn = (await lab({ plot: folder })).text.trimEnd().split('\n');
    expect(readdirSync(docs).sort()).toEqual(
      ['README.md', 'lessons.md', ...drawn.map((path) => basename(path))].sort(),
    );
    for (const path of drawn)
      expect(readFileSync(new URL(basename(path), docs), 'utf8')).toBe(readFileSync(path, 'utf8'));
    expect(readFileSync(new URL('lessons.md', docs), 'utf8')).toBe((await lab({ markdown: true })).text);
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
});
