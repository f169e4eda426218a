import { execFile, execFileSync, spawn } from 'node:child_process';
import {
  appendFileSync,
  cpSync,
  existsSync,
  globSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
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
import { havePackage, works } from '../support/servers/server-tools.ts';

const block = (label: string, code: string) => `${label}\n\n\`\`\`ts\n${code}\n\`\`\`\n`;

/** A page that no other links to. It has text that Vue could mistake for code, and each of our conventions. */
const NEW_PAGE = [
  '# Quokka\n\nA {{ lock }} of <name>, or `{{ lock }}`.\n',
  block('**Prisma**', 'first();'),
  block('**`pg` <Pool>**', 'second();'),
  '> [!WARNING]\n> Mind the gap.\n',
  block('**Alone**', 'third();'),
  block('**Not** only a **label**', `${'x'.repeat(90)}\n${'y'.repeat(200)}`),
].join('\n');

/** What users search for, and the pages of which one must be among the first three hits. */
const SEARCHES = {
  mutex: ['client', 'tasks/entity'],
  cron: ['tasks/jobs'],
  idempotency: ['tasks/once'],
  reservation: ['tasks/reservations'],
  OAuth: ['tasks/token-refresh'],
  'leader election': ['tasks/leader'],
  semaphore: ['tasks/semaphore'],
  deadlock: ['troubleshooting'],
  PgBouncer: ['databases/hosted'],
  'graceful shutdown': ['deploy/service'],
  PAWL_LEASE_LOST: ['troubleshooting', 'reference/errors'],
};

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
  // The command that writes the lab's page imports `pawl`.
  symlinkSync(join(ROOT, 'node_modules'), join(copy, 'node_modules'));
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

/** Opens a page on a laptop's screen, and waits until its scripts have run. */
async function open(path = '') {
  const page = await BrowserPage.open(url + path);
  await page.resize(1366);
  await expect.poll(() => page.evaluate(`!!document.querySelector('#app')?.__vue_app__`)).toBe(true);
  return page;
}

/** Calls a function in the browser. */
const inPage = (page, action, ...args) => page.evaluate(`(${action})(...${JSON.stringify(args)})`);

const textsOf = (page, selector: string) =>
  inPage(
    page,
    (all) =>
      [...document.querySelectorAll(all)]
        .filter((each) => each.checkVisibility())
        .map((each) => each.textContent.trim()),
    selector,
  );

/** Types into the site's search. @returns the pages of the hits */
async function search(page, term: string): Promise<string[]> {
  await page.click('#local-search button');
  await expect.poll(() => textsOf(page, '#localsearch-input')).toHaveLength(1);
  await page.enter('#localsearch-input', term);
  await expect.poll(() => textsOf(page, '.results .result')).not.toEqual([]);
  return inPage(page, () => [...document.querySelectorAll('.results .result')].map((hit) => hit.pathname));
}

/**
 * Runs in the browser. Shows the content of each page in turn, with all tabs open, and lists what doesn't fit.
 * On a phone, code blocks and tables of figures may scroll sideways, but the page and tables of sentences may not.
 */
async function cutOff(paths: string[], width: number) {
  const [found, root] = [[], document.documentElement];
  const isPhone = width < 600;
  for (const path of paths) {
    const html = new DOMParser().parseFromString(await (await fetch(path)).text(), 'text/html');
    document.querySelector('main').replaceWith(html.querySelector('main'));
    for (const tab of document.querySelectorAll('.blocks > div')) tab.classList.add('active');
    for (const details of document.querySelectorAll('main details')) details.open = true;
    if (root.scrollWidth > width) found.push(`${path} is too wide`);
    // All tables on these two pages must fit, even if the site fails to recognize their sentences.
    const onPhone = /\/(errors|troubleshooting)\.html/.test(path)
      ? 'main table'
      : 'main table:has([data-label])';
    for (const box of document.querySelectorAll(isPhone ? onPhone : 'main pre, main table'))
      if (box.scrollWidth > box.clientWidth + 1) found.push(`${path}: ${box.textContent.slice(0, 60)}`);
  }
  return found;
}

describe.skipIf(CHROMIUM === undefined)('the site in a browser', () => {
  it('finds a page by a search, and opens it', async () => {
    const page = await open();
    await search(page, 'Hocuspocus');
    await page.click('.results .result');
    await expect.poll(() => page.evaluate('location.href')).toContain(`${url}examples/other-libraries.html`);
    await expect.poll(() => page.text('main')).toContain('Hocuspocus');
  });

  it.for(Object.entries(SEARCHES))(
    'finds the right page for "%s" among the first three hits',
    async ([term, pages]) => {
      const hits = (await search(await open(), term)).slice(0, 3);
      expect(
        pages.some((path) => hits.includes(`/pawl/docs/${path}.html`)),
        hits.join(', '),
      ).toBe(true);
    },
  );

  it('finds an error code only in pages that contain the whole code', async () => {
    for (const hit of await search(await open(), 'PAWL_LEASE_LOST'))
      expect(await (await fetch(new URL(hit, url))).text(), hit).toContain('PAWL_LEASE_LOST');
  });

  it('shows the install command and the start of the program on the first screen of the home page', async () => {
    const page = await open();
    const firstScreen = await inPage(page, () =>
      [...document.querySelectorAll('main pre')]
        .filter((code) => code.getBoundingClientRect().top <= 700)
        .map((code) => code.textContent)
        .join(),
    );
    expect(firstScreen).toContain('withLock');
    expect(firstScreen).toContain('npm install');
  });

  it('turns consecutive labelled code blocks into tabs, and shows callouts', async () => {
    const page = await open('docs/quokka.html');
    expect(await textsOf(page, 'main .tabs label')).toEqual(['Prisma', 'pg <Pool>']);
    expect(await textsOf(page, 'main .blocks pre')).toEqual(['first();']);
    await page.click('main .tabs label:last-of-type');
    await expect.poll(() => textsOf(page, 'main .blocks pre')).toEqual(['second();']);
    expect(await textsOf(page, 'main strong')).toEqual(['Alone', 'Not', 'label']);
    expect(await textsOf(page, 'main .warning p')).toEqual(['WARNING', 'Mind the gap.']);
  });

  it.for([
    ['the home page', '', 'main'],
    ["the lab's lessons", 'docs/lab/lessons.html', 'main'],
    ['the link to the next page', 'docs/lab/lessons.html', '.VPDocFooter'],
    ['the top bar', 'docs/tasks/once.html', '.VPNavBar'],
    ['the sidebar', 'docs/tasks/once.html', '.VPSidebar'],
  ])('opens the interactive lab from %s', async ([, path, area]) => {
    const page = await open(path);
    await page.click(`${area} a[href$="lab.html"]`);
    // The lab's scripts fill in this value.
    await expect.poll(() => page.text('#late .value')).toMatch(/\d/);
    expect(await page.evaluate('location.href')).toBe(`${url}lab.html`);
  });

  it('fits 90 characters of code in a line at 1,366 pixels, and wraps longer lines', async () => {
    const page = await open('docs/quokka.html');
    const [short, ninety, long] = await inPage(page, () =>
      [...document.querySelectorAll('main .line')].slice(-3).map((line) => line.offsetHeight),
    );
    expect(ninety).toBe(short);
    expect(long).toBeGreaterThan(short);
  });

  it.for([1366, 390])('cuts off no code or table on any page at %i pixels', async (width) => {
    const page = await open('docs/client.html');
    await page.resize(width);
    const paths = globSync('**/*.html', { cwd: built(), exclude: ['404.html', 'lab.html'] });
    expect(paths.length).toBeGreaterThan(100);
    expect(
      await inPage(
        page,
        cutOff,
        paths.map((path) => url + path),
        width,
      ),
    ).toEqual([]);
  });

  it('collapses the internals in the sidebar, and lists their pages', async () => {
    const page = await open();
    expect(await textsOf(page, '.VPSidebarItem.level-0.collapsed > .item .text')).toEqual(['Internals']);
    const links = await inPage(page, () =>
      [...document.querySelectorAll('.VPSidebar a')].map((link) => link.href),
    );
    for (const page of ['docs/reference/limits', 'docs/internals/testing', 'ARCHITECTURE'])
      expect(links).toContain(`${url}${page}.html`);
  });

  it("adds a new page to the sidebar, and doesn't interpret its text as a Vue template", async () => {
    const page = await BrowserPage.open(`${url}docs/quokka.html`);
    await expect.poll(() => page.text('main p')).toBe('A {{ lock }} of <name>, or {{ lock }}.');
    expect(await page.evaluate(`document.querySelector('.VPSidebar').textContent`)).toContain('Quokka');
  });
});

const HAVE_SS = havePackage('iproute2', () => works('ss', ['--version']));

it.skipIf(!HAVE_SS)('npm start serves the site on loopback only', async () => {
  const child = spawn('npm', ['start', '--prefix', 'site', '--', '--port', '0'], {
    cwd: copy,
    env: { ...process.env, SITE_URL: url },
    detached: true,
  });
  // npm doesn't always pass a signal on to its script, so stop the whole process group.
  onTestFinished(() => void process.kill(-child.pid, 'SIGKILL'));
  let output = '';
  child.stdout.on('data', (data) => {
    output += data;
  });
  await expect.poll(() => output).toMatch(/http:\S+\n/);
  const address = new URL(/http:\S+/.exec(output)[0]);

  const sockets = execFileSync('ss', ['-Hltn', `sport = :${address.port}`], { encoding: 'utf8' });
  const listening = sockets
    .trim()
    .split('\n')
    .map((line) => line.split(/\s+/)[3]);
  expect(listening).toEqual([`127.0.0.1:${address.port}`]);
  expect(address.pathname).toBe('/pawl/');
  for (const path of ['', 'docs/lab/', 'lab.html', 'docs/client.html'])
    expect((await fetch(address + path)).status, path).toBe(200);
  expect((await fetch(`${address}nowhere.html`)).status).toBe(404);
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
