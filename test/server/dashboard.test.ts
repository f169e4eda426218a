import { execFile } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { request } from 'node:http';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { describe, expect, it } from 'vitest';
import { hashToken } from '../../src/server/index.ts';
import { ask, running } from './setup.ts';

const run = promisify(execFile);
const folder = fileURLToPath(new URL('../../dashboard/', import.meta.url));
const root = fileURLToPath(new URL('../../', import.meta.url));
const tsc = join(root, 'node_modules/.bin/tsc');
const files = readdirSync(folder).filter((file) => file !== 'tsconfig.json' && file !== 'uplot');

describe('the files of the dashboard', () => {
  it.each(['', ...files.filter((file) => file !== 'index.html').map((file) => `dashboard/${file}`)])(
    '/%s is served without authentication, with a strict Content-Security-Policy',
    async (path) => {
      const auth = [{ name: 'a', sha256: hashToken('a'), permissions: [] }];
      const { server } = await running({ auth });
      const response = await fetch(`${server.url}/${path}`);
      expect(response.status).toBe(200);
      const type = { html: 'text/html', css: 'text/css', js: 'text/javascript', svg: 'image/svg+xml' };
      const ending = (path.split('.')[1] ?? 'html') as keyof typeof type;
      expect(response.headers.get('content-type')).toBe(`${type[ending]}; charset=utf-8`);
      expect(response.headers.get('x-content-type-options')).toBe('nosniff');
      expect(response.headers.get('cache-control')).toBe('no-store');
      const policy = (response.headers.get('content-security-policy') ?? '').split('; ');
      for (const rule of [
        "default-src 'none'",
        "script-src 'self'",
        "connect-src 'self'",
        "frame-ancestors 'none'",
        "base-uri 'none'",
        "form-action 'none'",
      ])
        expect(policy).toContain(rule);
      expect(policy.join()).not.toMatch(/unsafe|\*|https?:|data:/);
      const text = await response.text();
      // The page must not load anything from other sites, run inline scripts, or insert text as HTML.
      expect(text.replaceAll('http://www.w3.org/2000/svg', '')).not.toMatch(/https?:\/\//);
      expect(text).not.toMatch(
        /<script>|<style|style="|\son\w+="|innerHTML|insertAdjacentHTML|document\.write/,
      );
    },
  );

  it("include uPlot's script and styles, which load no external resources", async () => {
    const { server } = await running();
    for (const [file, type, begin] of [
      ['uplot.js', 'text/javascript', 'uPlot'],
      ['uplot.css', 'text/css', '.uplot'],
    ] as const) {
      const response = await fetch(`${server.url}/dashboard/${file}`);
      expect([response.status, response.headers.get('content-type')]).toEqual([
        200,
        `${type}; charset=utf-8`,
      ]);
      const text = await response.text();
      expect(text).toContain(begin);
      expect(text).not.toMatch(/innerHTML|\beval\(|@import|url\(/);
    }
  });

  it('support HEAD, and other methods and paths get 405 or 404', async () => {
    const { server } = await running();
    const head = await fetch(server.url, { method: 'HEAD' });
    expect([head.status, await head.text()]).toEqual([200, '']);
    expect(Number(head.headers.get('content-length'))).toBeGreaterThan(1000);
    expect((await ask(server.url, 'POST', '/', {})).status).toBe(405);
    for (const path of ['/dashboard', '/dashboard/', '/dashboard/tsconfig.json', '/index.html'])
      expect([path, (await ask(server.url, 'GET', path)).status]).toEqual([path, 404]);
    for (const path of [
      '/dashboard/..%2fpackage.json',
      '/dashboard/../package.json',
      '/dashboard/%00page.js',
    ])
      expect([path, await plainStatus(server.port, path)]).toEqual([path, 404]);
  });

  it("/v1/guarantees returns the engine's guarantees to any authenticated client", async () => {
    const auth = [{ name: 'a', sha256: hashToken('a'), permissions: [] }];
    const { server, engine } = await running({ auth });
    expect((await ask(server.url, 'GET', '/v1/guarantees')).status).toBe(401);
    const answer = await ask(server.url, 'GET', '/v1/guarantees', undefined, { authorization: 'Bearer a' });
    expect(answer).toMatchObject({ status: 200, body: engine.guarantees });
  });

  it("type-check against the browser's types", async () => {
    await expect(run(tsc, ['-p', folder])).resolves.toMatchObject({ stdout: '' });
  }, 60_000);
});

/** Sends a GET request with exactly this path. @returns the status */
function plainStatus(port: number, path: string): Promise<number | undefined> {
  const { promise, resolve, reject } = Promise.withResolvers<number | undefined>();
  request({ host: '127.0.0.1', port, path }, (response) => {
    response.resume();
    resolve(response.statusCode);
  })
    .on('error', reject)
    .end();
  return promise;
}
