import { execFile } from 'node:child_process';
import { createSecretKey, generateKeyPairSync, X509Certificate } from 'node:crypto';
import { readFileSync, truncateSync, writeFileSync } from 'node:fs';
import { inspect, promisify } from 'node:util';
import * as fc from 'fast-check';
import { describe, expect, it, vi } from 'vitest';
import { parseCommand } from '../../src/cli/arguments/parse.ts';
import { followAuthFile } from '../../src/cli/serve/serve.ts';
import { serveConfig } from '../../src/cli/serve/serve-config.ts';
import { zookeeperEngine } from '../../src/engines/zookeeper/index.ts';
import { verifySequencer } from '../../src/fences/sequencer.ts';
import { connect } from '../../src/index.ts';
import { hashToken } from '../../src/server/index.ts';
import { SAVED, SAVED_AS_UTF16 } from '../input/encodings.ts';
import { client, running } from '../server/setup.ts';
import { labelled } from '../support/labels.ts';
import { havePackage, works } from '../support/servers/server-tools.ts';
import { Bench } from './cli.ts';

const bench = new Bench();
const pem = (name: string) => readFileSync(new URL(`../server/tls/${name}.pem`, import.meta.url), 'utf8');
const TLS = { 'tls-cert': pem('server'), 'tls-key': pem('server-key') };
const ENTRY = { name: 'größe', sha256: hashToken('t'), permissions: [{ prefix: '', rights: ['admin'] }] };
const ed25519 = generateKeyPairSync('ed25519');

function file(name: string, content: string | Uint8Array): string {
  writeFileSync(bench.path(name), content);
  return bench.path(name);
}

/** The settings of `pawl serve`, with a file for each of these options. */
function settings(files: Record<string, string | Uint8Array>) {
  const args = Object.entries(files).flatMap(([option, content]) => [`--${option}`, file(option, content)]);
  return serveConfig(parseCommand('serve', args).options);
}

function expectSignsFor(key: Parameters<typeof verifySequencer>[0], content: string | Uint8Array) {
  const grant = { lock: 'a', mode: 'exclusive', slot: 0, token: 1n } as const;
  expect(verifySequencer(key, settings({ 'sequencer-key': content }).sign(grant))).toMatchObject(grant);
}

describe.each(Object.entries(SAVED))('files saved as %s', (_, save) => {
  it('config, auth and signing key files are read correctly', () => {
    const config = { port: 1, auth: [ENTRY] };
    expect(settings({ config: save(JSON.stringify(config, null, 2)) })).toMatchObject(config);
    expect(settings({ auth: save(JSON.stringify([ENTRY], null, 2)) }).auth).toEqual([ENTRY]);
    const secret = 'a secret with ä, and 32 bytes or more';
    expectSignsFor(createSecretKey(Buffer.from(secret)), save(secret));
    expectSignsFor(ed25519.publicKey, save(ed25519.privateKey.export({ type: 'pkcs8', format: 'pem' })));
  });

  it('certificates work in the server and in the client', async () => {
    const { tls } = settings({
      'tls-cert': save(pem('server')),
      'tls-key': save(pem('server-key')),
      'client-ca': save(pem('ca')),
    });
    const { server } = await running({ tls, auth: [ENTRY] });
    const [ca, cert, key] = ['ca', 'client', 'client-key'].map((name) => file(name, save(pem(name))));
    const pawl = await client(server.url, { tls: { ca, cert, key }, token: '\ufefft\r\n' });
    expect((await pawl.acquire('x')).held).toBe(true);
  });

  it('an invalid value in --pauses is reported with its line number', async () => {
    const { stderr } = await bench.run('advise', '--pauses', file('p', save('1\n\n\n1,5')));
    expect(stderr).toMatch(/line 4 of \S+ must be a number/);
  });
});

describe('keys and certificates', () => {
  it.each(Object.entries(SAVED_AS_UTF16))(
    'a signing key in %s is rejected, and never becomes another key',
    (_, save) => {
      for (const text of [
        'a secret of 32 bytes or more, in ASCII',
        ed25519.privateKey.export({ type: 'pkcs8', format: 'pem' }),
      ])
        expect(() => settings({ 'sequencer-key': save(text) })).toThrow('not UTF-8 text');
    },
  );

  it.skipIf(!havePackage('openssl', () => works('openssl', ['version'])))(
    'DER is rejected, and openssl converts it to the same key',
    async () => {
      const convert = async (command: string, der: Uint8Array) =>
        (await promisify(execFile)('openssl', [command, '-inform', 'der', '-in', file('der', der)])).stdout;
      const [key, cert] = [
        ed25519.privateKey.export({ type: 'pkcs8', format: 'der' }),
        new X509Certificate(pem('server')).raw,
      ];
      expect(() => settings({ 'sequencer-key': key })).toThrow(/in PEM.*not UTF-8 text/);
      expect(() => settings({ ...TLS, 'tls-cert': cert })).toThrow(/in PEM.*not PEM/);
      expectSignsFor(ed25519.publicKey, await convert('pkey', key));
      expect(settings({ ...TLS, 'tls-cert': await convert('x509', cert) }).tls).toEqual(settings(TLS).tls);
    },
  );

  it('can be joined in one file, with comments', () => {
    const both = Buffer.from(`# Grüße\n${pem('server-key').trim()}${pem('server')}${pem('ca')}`, 'latin1');
    expect(settings({ 'tls-cert': both, 'tls-key': both }).tls.cert).toBe(pem('server') + pem('ca'));
  });

  it('a binary secret is rejected', async () => {
    const edge = fc.constantFrom([], [0x0a], [0x20, 0], [0xff, 0xfe]);
    await fc.assert(
      fc.property(edge, fc.uint8Array({ minLength: 30, maxLength: 40 }), edge, (start, middle, end) => {
        const bytes = Buffer.from([...start, ...middle, 0x9f, 0xff, ...end]);
        expect(() => settings({ 'sequencer-key': bytes })).toThrow('not UTF-8 text');
      }),
    );
  });

  const encrypted = { type: 'pkcs8', cipher: 'aes-128-cbc', passphrase: 'p' } as const;
  it.each(
    labelled(
      ([option, content, cause]) =>
        `--${option} file (${typeof content === 'string' ? 'text' : 'binary'}, ${cause})`,
      [
        ['client-ca', '', 'empty'],
        ['client-ca', 'see the wiki', 'not PEM'],
        ['client-ca', pem('client-key'), 'PRIVATE KEY'],
        ['client-ca', pem('ca') + pem('ca').slice(0, 100), 'damaged in certificate 2'],
        ['tls-key', pem('client-key'), 'another key'],
        ['tls-key', pem('server'), 'CERTIFICATE'],
        ['sequencer-key', 'eleven long', '11 bytes'],
        [
          'sequencer-key',
          ed25519.privateKey.export({ ...encrypted, format: 'pem' }),
          'a key with a passphrase',
        ],
        ['sequencer-key', ed25519.publicKey.export({ type: 'spki', format: 'pem' }), 'PUBLIC KEY'],
        [
          'sequencer-key',
          generateKeyPairSync('x25519').privateKey.export({ type: 'pkcs8', format: 'pem' }),
          'x25519',
        ],
      ],
    ),
  )('an invalid %s fails at startup, with its path and the cause', (_, option, content, cause) => {
    expect(() => settings({ ...TLS, [option]: content })).toThrow(
      new RegExp(`${bench.path(option)} .*but was .*${cause}`),
    );
  });

  it('the library rejects an empty CA instead of falling back to the public CAs', async () => {
    const tls = { cert: pem('server'), key: pem('server-key'), clientCa: '' };
    await expect(running({ tls, auth: [ENTRY] })).rejects.toThrow(/^tls.clientCa .*empty/);
    expect(() => zookeeperEngine({ connect: '127.0.0.1:1', tls: { ca: '' } })).toThrow(/^tls.ca .*empty/);
    await expect(connect('https://127.0.0.1:1', { tls: { ca: file('ca', '') } })).rejects.toThrow(
      /^tls.ca .*empty/,
    );
  });

  it("--client-ca without --auth says that it needs --auth, and doesn't blame the address", async () => {
    const files = Object.entries({ ...TLS, 'client-ca': pem('ca') });
    const args = files.flatMap(([option, content]) => [`--${option}`, file(option, content)]);
    const { code, stderr } = await bench.run('serve', '--port', '0', ...args);
    expect([code, stderr]).toEqual([64, expect.stringMatching(/^pawl: --client-ca .* --auth FILE/)]);
  });

  it('a key that is passed in place of its file is not shown', async () => {
    const { stderr } = await bench.run('serve', `--sequencer-key=${pem('server-key')}`);
    expect(stderr).toContain('PEM text instead of a path');
    expect(stderr).not.toContain(pem('server-key').split('\n')[1].slice(0, 20));
  });
});

describe('config and auth files', () => {
  const entry = JSON.stringify(ENTRY);
  it.each(
    labelled(
      ([option, , place]) => `--${option} (${place})`,
      [
        ['config', '{"limits":{"sessions":1,"sessions":2}}', 'limits.sessions is given twice'],
        ['config', '{"limits":{"sesions":1}}', 'limits: There is no option "sesions"'],
        ['config', '{"port":"7295"}', 'port must be a whole number'],
        [
          'config',
          `{"auth":[${entry},${entry.replace('"rights"', '"ttl":1,"rights"')}]}`,
          'auth[1].permissions[0].ttl',
        ],
        ['auth', `[${entry.replace('"name"', '"expires":1,"name"')}]`, 'auth[0].expires'],
        [
          'auth',
          `[${entry.replace('admin', 'write')}]`,
          'auth[0].permissions[0].rights), but it contains "write"',
        ],
        ['config', '{"auth":"auth.json"}', 'pass that file as --auth'],
        [
          'auth',
          `[${entry.replace('"rights"', '"prefix":"a","rights"')}]`,
          '[0].permissions[0].prefix is given twice',
        ],
      ],
    ),
  )('an error in %s names the file and the place', (_, option, text, place) => {
    for (const part of [bench.path(option), place]) expect(() => settings({ [option]: text })).toThrow(part);
  });

  const serveWith = (option: string, path: string) =>
    serveConfig(parseCommand('serve', [`--${option}`, path]).options);
  const tooLarge = { code: 'PAWL_STORE_UNUSABLE', message: expect.stringContaining('limit of 32 MiB') };

  it.each(['config', 'auth', 'sequencer-key'])('a --%s file of 1 GB is rejected for its size', (option) => {
    truncateSync(file('huge', ''), 1e9);
    expect(() => serveWith(option, bench.path('huge'))).toThrow(expect.objectContaining(tooLarge));
  });

  /** Reads `content` as a config file from a pipe, which reports no size. */
  async function configFromPipe(content: string) {
    const pipe = bench.path(`pipe-${content.length}`);
    await promisify(execFile)('mkfifo', [pipe]);
    // The writer fails if the reader stops early.
    execFile('sh', ['-c', 'cat "$0" > "$1"', file('piped', content), pipe], () => {});
    return serveWith('config', pipe);
  }

  it('a pipe is read to its end', async () => {
    expect(await configFromPipe(`${' '.repeat(200_000)}{"port":1}`)).toMatchObject({ port: 1 });
  });

  it('a pipe is rejected once it has delivered too much', async () => {
    await expect(configFromPipe(`${' '.repeat(2 ** 25)}{}`)).rejects.toMatchObject(tooLarge);
  });

  it('a running server keeps its permissions if the --auth file grows too large', async ({
    onTestFinished,
  }) => {
    truncateSync(file('grown', ''), 1e9);
    const [changeAuth, entries] = [vi.fn(), []];
    onTestFinished(followAuthFile(bench.path('grown'), { changeAuth }, (each) => entries.push(each)));
    await expect.poll(() => entries).toMatchObject([{ event: 'authNotChanged', problem: tooLarge.message }]);
    expect(changeAuth).not.toHaveBeenCalled();
  });

  it('a randomly corrupted file is either parsed as JSON or rejected without leaking a secret', async () => {
    const texts = fc.constantFrom(
      ['config', JSON.stringify({ db: 'postgres://app:S3cret@db/app', port: 1 })],
      ['config', JSON.stringify({ port: 'postgres://app:S3cret@db/app' })],
      ['auth', JSON.stringify([{ ...ENTRY, sha256: 'S3cret' }])],
      ['auth', '["S3cret"]'],
    );
    const damage = fc.constantFrom('', ...'{}[]",:\\\n');
    await fc.assert(
      fc.property(texts, fc.nat(), fc.nat(1), damage, ([option, text], position, cut, put) => {
        const at = position % text.length;
        fc.pre(option === 'auth' || text.includes('"db"') || !/[\w:/@]/.test(text[at]));
        const damaged = text.slice(0, at) + put + text.slice(at + cut);
        let read: unknown;
        try {
          read = settings({ [option]: damaged });
        } catch (error) {
          expect(error.code).toMatch(/^PAWL_/);
          expect(inspect(error)).not.toContain('S3cret');
          return;
        }
        expect(read).toMatchObject(JSON.parse(damaged));
      }),
      { numRuns: 500 },
    );
  });
});

it('ignores a trailing carriage return in environment variables', ({ onTestFinished }) => {
  onTestFinished(() => vi.unstubAllEnvs());
  vi.stubEnv('PAWL_PORT', '7000\r');
  vi.stubEnv('PAWL_AUTH', `${file('a.json', JSON.stringify([ENTRY]))}\r`);
  expect(settings({})).toMatchObject({ port: 7000, auth: [ENTRY] });
});
