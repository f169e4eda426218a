import { on } from 'node:events';
import { globSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { WebSocket } from 'ws';
import { ROOT } from '../../scripts/declarations.ts';
import { fileOf } from '../../scripts/docs/api-pages.ts';
import { API_FOLDER, generate } from '../../scripts/docs/generate.ts';
import { COMMANDS } from '../../src/cli/options.ts';
import { memoryEngine } from '../../src/engines/memory/index.ts';
import { DEFAULT_LIMITS, serve } from '../../src/server/index.ts';

const read = (path: string) => readFileSync(join(ROOT, path), 'utf8');

describe('the generated pages', () => {
  let generated;
  beforeAll(async () => {
    generated = await generate();
  }, 180_000);

  it('are current (update them with: npm run docs)', () => {
    const stale = [...generated.pages].filter(([path, text]) => read(path) !== text).map(([path]) => path);
    const left = readdirSync(join(ROOT, API_FOLDER)).filter(
      (file) => !generated.pages.has(`${API_FOLDER}/${file}`),
    );
    expect([...stale, ...left]).toEqual([]);
  });

  it('have a docstring for each export and option', () => {
    expect(generated.undocumented).toEqual([]);
  });
});

// These tests find the names without the generator, so they also fail if the generator overlooks one.
describe('the docs name every', () => {
  function expectIn(page: string, names: string[]) {
    expect(names).not.toEqual([]);
    const text = read(page);
    expect(names.filter((name) => !new RegExp(`(\`|, )${name}[\` ]`).test(text))).toEqual([]);
  }

  function inSources(files: string | string[], pattern: RegExp): string[] {
    const texts = globSync(files, { cwd: ROOT }).map(read);
    return texts.flatMap((text) => [...text.matchAll(pattern)].map(([, name]) => name));
  }

  it('export', async () => {
    for (const [path, { 'pawl-source': source }] of Object.entries(
      JSON.parse(read('package.json')).exports,
    )) {
      if (source === undefined) continue;
      const entry = `pawl${path.slice(1)}`;
      expectIn(`${API_FOLDER}/${fileOf(entry)}`, Object.keys(await import(entry)));
    }
  });

  it('event of a client', () => {
    expectIn(`${API_FOLDER}/pawl.md`, inSources('src/{client,leases,recipes}/**/*.ts', /\.emit\('(\w+)'/g));
  });

  it("event of a client's log", () => {
    const [, union] = /^type LogEvent =(.*?);/ms.exec(read('src/leases/log.ts'));
    // The page has other tables with some of the same names.
    const [, section] = /^## The log of a client\n(.*?)^## /ms.exec(read('docs/reference/events.md'));
    expect(union.match(/\w+/g).filter((event) => !section.includes(`\n| \`${event}\` |`))).toEqual([]);
  });

  it("event of a server's log", () => {
    const logged = /(?:\bnote\(\s*|level: )'(?:debug|info|warn|error)',\s*(?:event: )?'(\w+)'/g;
    expectIn('docs/reference/events.md', inSources('src/{server,cli}/**/*.ts', logged));
  });

  it('metric', () => {
    const named = /'(pawl_\w+|pawl\.client\.[\w.]+)',/g;
    expectIn('docs/reference/metrics.md', inSources('src/{server,client}/**/*.ts', named));
  });

  it('limit', () => {
    expectIn('docs/reference/limits.md', Object.keys(DEFAULT_LIMITS));
  });

  it('flag', () => {
    const { help: _, ...commands } = COMMANDS;
    const flags = Object.values(commands).flatMap(({ options }) => Object.keys(options));
    expectIn(
      'docs/reference/cli.md',
      flags.map((flag) => `--${flag}`),
    );
  });

  it('environment variable', () => {
    const used = /(?:\benv\.|\benv: '|VARIABLE = '|^ {6}(?=PAWL_\w+: \w))((?:PAWL|XDG)_\w+)/gm;
    const ofFlags = read('docs/reference/cli.md').match(/(?<=default: (\$\w+, else )?\$)PAWL_\w+/g);
    const names = inSources(['src/{cli,client}/**/*.ts', 'bin/*.js'], used);
    expectIn(
      'docs/reference/configuration.md',
      names.filter((name) => !ofFlags.includes(name)),
    );
  });
});

it('the sample exchange in docs/internals/protocol.md matches a real server', async () => {
  const engine = memoryEngine();
  const server = await serve({ engine, port: 0 });
  const socket = new WebSocket(`${server.url}/v1/session`, 'pawl.v1');
  onTestFinished(async () => {
    socket.terminate();
    await server.close();
    await engine.close();
  });
  const frames = on(socket, 'message');
  const [, exchange] = /^```text\n(.*?)^```/ms.exec(read('docs/internals/protocol.md'));

  /** The values of the placeholders, such as `SESSION_A`. */
  const values = {};
  const filled = (line: string) => line.replace(/(SESSION|TOKEN)_\w/g, (name) => values[name] ?? name);
  function pattern(message, actual) {
    if (message === '…') return expect.anything();
    if (/^(SESSION|TOKEN)_\w$/.test(message)) values[message] ??= actual;
    if (typeof message !== 'object' || message === null) return values[message] ?? message;
    for (const key of Object.keys(message)) message[key] = pattern(message[key], actual?.[key]);
    return message;
  }

  // The server may put the messages into other frames, and an event may overtake a result.
  const arrived = [];
  for (const line of exchange.split('\n')) {
    if (line.startsWith('> ')) socket.send(filled(line.slice(2)));
    if (!line.startsWith('< ')) continue;
    for (const message of JSON.parse(line.slice(2).replaceAll('…', '"…"'))) {
      const find = () => arrived.findIndex(({ id }) => id === message.id);
      while (find() < 0) arrived.push(...JSON.parse((await frames.next()).value[0]));
      const [actual] = arrived.splice(find(), 1);
      expect(actual).toEqual(pattern(message, actual));
    }
  }
  expect(arrived).toEqual([]);
  expect(BigInt(values.TOKEN_B)).toBeGreaterThan(BigInt(values.TOKEN_A));
});
