import { execFile, execFileSync } from 'node:child_process';
import {
  appendFileSync,
  cpSync,
  existsSync,
  globSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import express from 'express';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { brokenLinks } from '../../site/links.ts';
import { ROOT } from '../releases/release.ts';
import { BrowserPage, CHROMIUM } from '../server/browser.ts';

/** A page that no other links to, with text that Vue could take for code. */
const NEW_PAGE = '# Quokka\n\nA {{ lock }} of <name>, or `{{ lock }}`.\n';

let copy: string;
let server;
let url: string;
const built = (path = '') => join(copy, 'site/dist', path);
const npm = (...args: string[]) =>
  promisify(execFile)('npm', args, {
    cwd: copy,
    env: { ...process.env, NODE_ENV: undefined, SITE_URL: url },
  });

beforeAll(async () => {
  copy = mkdtempSync(join(tmpdir(), 'pawl-site-'));
  const listed = ['ls-files', '-z', '--cached', '--others', '--exclude-standard', ':!test/releases'];
  for (const path of execFileSync('git', listed, { cwd: ROOT, encoding: 'utf8' }).split('\0'))
    if (path !== '' && existsSync(join(ROOT, path))) cpSync(join(ROOT, path), join(copy, path));
  writeFileSync(join(copy, 'docs/quokka.md'), NEW_PAGE);
  // GitHub Pages serves a site below the name of its repository.
  await new Promise((resolve) => {
    server = express().use('/pawl', express.static(built())).listen(0, '127.0.0.1', resolve);
  });
  url = `http://127.0.0.1:${server.address().port}/pawl/`;
  await npm('run', 'site');
}, 600_000);

afterAll(() => {
  server?.close();
  rmSync(copy, { recursive: true, force: true });
});

describe.skipIf(CHROMIUM === undefined)('the site in a browser', () => {
  it('finds a page by a search, and opens it', async () => {
    const page = await BrowserPage.open(url);
    // The button works once the page's scripts have run.
    const openSearch = `document.querySelector('#local-search button')?.click(), !!document.querySelector('#localsearch-input')`;
    await expect.poll(() => page.evaluate(openSearch)).toBe(true);
    await page.enter('#localsearch-input', 'Hocuspocus');
    await expect.poll(() => page.text('.results .result')).toContain('Pawl inside other libraries');
    await page.click('.results .result');
    await expect.poll(() => page.text('main h1')).toContain('Pawl inside other libraries');
    expect(await page.evaluate('location.href')).toContain(`${url}docs/inside-libraries.html`);

    await page.resize(390);
    await expect.poll(() => page.evaluate('document.documentElement.scrollWidth')).toBe(390);
  });

  it('has a new page in its navigation, and shows its text as text', async () => {
    const page = await BrowserPage.open(`${url}docs/quokka.html`);
    await expect.poll(() => page.text('main p')).toBe('A {{ lock }} of <name>, or {{ lock }}.');
    expect(await page.evaluate(`document.querySelector('.VPSidebar').textContent`)).toContain('Quokka');
  });
});

it('llms.txt leads to the Markdown of each page of the docs', async () => {
  const text = await (await fetch(`${url}llms.txt`)).text();
  expect(text).toMatch(/^# Pawl\n\n> A distributed lock/);
  const links = [...text.matchAll(/^- \[.*\]\((.*)\)$/gm)].map(([, link]) => link);
  const pages = globSync('docs/**/*.md', { cwd: copy }).map((path) => url + path.replace('README', 'index'));
  expect(links).toEqual(expect.arrayContaining(pages));
  for (const link of links) expect(await (await fetch(link)).text(), link).toMatch(/^# /m);
});

it('a link to a missing heading counts as broken', () => {
  const html = readFileSync(built('docs/quokka.html'), 'utf8');
  onTestFinished(() => writeFileSync(built('docs/quokka.html'), html));
  appendFileSync(built('docs/quokka.html'), '<a href="./client.html#nowhere"></a><a href="#quokka"></a>');
  expect(brokenLinks(built(), '/pawl/')).toEqual(['docs/quokka.html: ./client.html#nowhere']);
});

it('a link to a missing page fails the build', async () => {
  appendFileSync(join(copy, 'docs/quokka.md'), '[gone](gone.md)\n');
  await expect(npm('run', 'build', '--prefix', 'site')).rejects.toThrow(
    'docs/quokka.md has a broken link: gone.md',
  );
});
