import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import { stripTypeScriptTypes } from 'node:module';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { writeLab } from '../../../site/lab.ts';
import { BrowserPage, CHROMIUM } from '../../../test/server/browser.ts';
import { until } from '../../../test/server/setup.ts';
import { verify } from '../src/verify/index.ts';

const bin = fileURLToPath(new URL('../bin/pawl-lab.js', import.meta.url));
let folder: string;
let url: string;

beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), 'pawl-page-'));
  const file = join(folder, 'lab.html');
  execFileSync(process.execPath, [bin, 'page', '--out', file]);
  url = pathToFileURL(file).href;
});
afterAll(() => rmSync(folder, { recursive: true, force: true }));

/** The value that `pawl-lab --verify` measures for a claim. */
function measured(about: string, claim: RegExp): string {
  const found = verify().find((each) => each.about === about && claim.test(each.claim));
  if (found === undefined) throw new Error(`There is no claim ${about} ${claim}.`);
  return found.measured;
}

describe.skipIf(CHROMIUM === undefined)('the page, as one file in a browser', () => {
  const open = async () => {
    const page = await BrowserPage.open(url);
    await until(async () => (await page.text('#herd .verdict')) !== '');
    return page;
  };
  const number = (text: string) => Number(text.match(/\d+/)?.[0]);

  it.for(['#ttl', '#lasts', '#after'])(
    'changes the value of the slider %s with each arrow key',
    async (id) => {
      const page = await open();
      const slider = `document.querySelector('${id}')`;
      const shown = () => page.evaluate<string>(`${slider}.ariaValueText ?? ${slider}.value`);
      await page.evaluate(`${slider}.focus()`);
      const values = [await shown()];
      for (const key of ['ArrowLeft', 'ArrowLeft', 'ArrowRight']) {
        await page.press(key);
        values.push(await shown());
      }
      expect(new Set(values).size).toBe(3);
      expect(values[3]).toBe(values[1]);
    },
  );

  it.for([400, 1200])(
    'keeps following the mouse while a drag changes the result, in a window of %i px',
    async (width) => {
      const page = await open();
      await page.resize(width);
      for (const id of await page.evaluate<string[]>(
        `[...document.querySelectorAll('[type=range]:not(#write)')].map(({ id }) => id)`,
      )) {
        const slider = `document.querySelector('#${id}')`;
        const { left, right, y } = await page.evaluate<DOMRect>(`{
        ${slider}.scrollIntoView({ block: 'center', behavior: 'instant' });
        const { left, right, top, height } = ${slider}.getBoundingClientRect();
        ({ left, right, y: top + height / 2 })
      }`);
        const [from, ...through] = [0.9, 0.7, 0.5, 0.3, 0.1, 0].map((share) => ({
          x: left + share * (right - left),
          y,
        }));
        await page.drag(from, ...through);
        expect(await page.evaluate(`${slider}.value - ${slider}.min`), id).toBe(id === 'ttl' ? 1 : 0);
      }
    },
  );

  it('shows the results of its controls after going back to it', async () => {
    const page = await open();
    const state = `JSON.stringify([...document.querySelectorAll('input')].map(({ value, checked }) => [value, checked]))`;
    const initial = await page.evaluate(state);
    for (const control of ['[value=fence]', '#turns [type=checkbox]']) await page.click(control);
    await page.evaluate(`document.querySelector('#crashed').focus()`);
    await page.press('ArrowRight');
    // A listener for `unload` keeps the page out of the cache that would restore its scripts too.
    await page.evaluate(
      `addEventListener('unload', () => {}); location.href = '${pathToFileURL(folder).href}'`,
    );
    await until(async () => (await page.evaluate<string>('document.body?.innerText'))?.includes('lab.html'));
    await page.evaluate('history.back()');
    await until(
      async () =>
        (await page.text('#herd .verdict')) !== '' &&
        (await page.evaluate('document.readyState')) === 'complete',
    );
    expect(await page.text('#late .verdict')).toMatch(/Answer first/);
    expect(await page.evaluate(state)).toBe(initial);
  });

  it("S7: dragging A's pause past the TTL loses B's update, unless the fence is on", async () => {
    const page = await open();
    /** The position on the screen of a time on the slider for A's pause. */
    const at = (seconds: number) =>
      page.evaluate<{ x: number; y: number }>(`{
        document.querySelector('#pause').scrollIntoView({ block: 'center', behavior: 'instant' });
        const { left, width, top, height } = document.querySelector('.pause .track').getBoundingClientRect();
        ({ x: left + width * ${seconds} / 20, y: top + height / 2 })
      }`);
    const inTime = measured('B2', /less than the TTL/);
    const late = measured('B2', /longer than the TTL/);
    const fenced = measured('B3', /fence/);

    await page.drag(await at(14), await at(9.5));
    expect(await page.text('.pause .value')).toBe('9.5 s');
    expect(await page.text('#late .verdict')).toMatch(/A wrote in time/);
    expect(inTime).toContain(`the final value is ${number(await page.text('#late .verdict'))}`);

    await page.drag(await at(9.5), await at(10));
    expect(await page.text('#late .verdict')).toMatch(/B’s update is lost/);
    expect(late).toContain(`the final value is ${number(await page.text('#late .verdict'))}`);

    await page.click('[value=fence]');
    await page.drag(await at(14), await at(10.5));
    expect(await page.text('#late .verdict')).toMatch(/rejected/);
    expect(await page.text('.storage p')).toBe('Storage. Highest token: 2');
    expect(fenced).toContain(`the final value is ${number(await page.text('#late .verdict'))}`);
  });

  it('has the figures of pawl-lab --verify in every scene', async () => {
    const page = await open();
    /** Moves a slider. @returns the verdict of the scene */
    const at = async (scene: string, value: number) => {
      await page.evaluate(`{
        const slider = document.querySelector('${scene} [type=range]');
        slider.value = ${value};
        slider.dispatchEvent(new Event('input', { bubbles: true }));
      }`);
      return `${await page.text(`${scene} .verdict`)} ${await page.text(`${scene} .plots`)}`;
    };
    const percent = (text: string) => Number(text.match(/([\d.]+)%/)?.[1]);

    expect(measured('B1', /forever/)).toMatch(/^3 of 10/);
    expect(await at('#turns', 4)).toMatch(/^3 of 10 clients finished/);

    expect(await at('#length', Math.log10(1))).toContain(`${percent(measured('B5', /short TTL/))}%`);
    const [long, short] = measured('B5', /long TTL/).match(/[\d.]+ ms/g) ?? [];
    await page.click('#length summary');
    /** How long a program waits on average in the lab's result, in ms. */
    const waitMs = async () =>
      Number((await page.text('#length .call')).match(/waitS: ([\d.]+)/)?.[1]) * 1000;
    expect(`${await waitMs()} ms`).toBe(short);
    expect(await at('#length', Math.log10(60))).toMatch(/After a crash, all others wait up to 60 s/);
    expect(`${await waitMs()} ms`).toBe(long);

    // The page and `--verify` use different random numbers here, so the results differ a little.
    expect(percent(await at('#gaps', 0))).toBeCloseTo(percent(measured('assembly', /just before/)), -1);
    expect(percent(await at('#gaps', 3)) / percent(measured('assembly', /long before/))).toBeCloseTo(1, 1);
    expect(await page.text('#gaps .verdict')).toMatch(/The fence misses none/);

    expect(measured('B14', /every waiter/)).toMatch(/1,275 wake-ups .* instead of 50/);
    expect(await at('#herd', 50)).toMatch(/1,275 wake-ups instead of 50/);
    expect(measured('B11', /forgets/)).toMatch(
      /rejected the new token 1 and accepted token 5.* accepted the new token 6 and then rejected token 5/,
    );
    expect(await at('#restart', 5)).toMatch(/rejects B, which holds the lock/);
    await page.click('#restart [type=checkbox]');
    expect(await page.text('#restart .from-b')).toMatch(/token 6/);
    expect(await page.text('#restart .verdict')).toMatch(/rejects A’s stale write/);
    expect(measured('B10', /before it reads/)).toMatch(/and 200 went missing.* and 0 went missing/);
    expect(await at('#read', 1)).toMatch(/A’s deposit of 200 was accepted, and then lost/);
    await page.click('#read [type=checkbox]');
    expect(await page.text('#read .verdict')).toMatch(/^The balance is 350. A’s write was rejected/);
  });

  it("shows source code that matches the lab's real functions", async () => {
    const page = await open();
    const shown = await page.evaluate<string[]>(
      `[...document.querySelectorAll('pre.source')].map((each) => each.textContent)`,
    );
    expect(shown).toHaveLength(8);
    const sources = [
      'late-writer',
      'assembly',
      'blocks/01-no-expiry',
      'blocks/05-sizing-the-lease',
      'blocks/06-replication',
      'blocks/10-raise',
      'blocks/11-token-reuse',
      'blocks/14-herd',
    ]
      .map((name) =>
        stripTypeScriptTypes(readFileSync(new URL(`../src/${name}.ts`, import.meta.url), 'utf8')),
      )
      .join('\n')
      .replaceAll(/\s/g, '');
    for (const text of shown) {
      for (const each of text.split('\n\nfunction ')) {
        expect(sources).toContain(each.replace(/^function /, '').replaceAll(/\s/g, ''));
      }
    }
  });

  it('shows the results of pawl advise for this machine when served by pawl-lab page', async () => {
    const server = spawn(process.execPath, [bin, 'page'], { stdio: ['ignore', 'pipe', 'inherit'] });
    onTestFinished(() => void server.kill());
    const [line] = await once(server.stdout, 'data');
    const page = await BrowserPage.open(String(line).match(/http:[^ ]+\//)?.[0] ?? '');
    await until(async () => /has measured your machine/.test(await page.text('.machine')));
    expect(await page.text('.machine')).toMatch(/up to \d+ ms.* recommends a TTL of [\d.]+ s/);
    // The advice is for another kind of lock than the verdict next to it, and both must say so.
    expect(await page.text('.machine')).toContain('Pawl renews its leases');
    expect(await page.text('#length .plots')).not.toContain('your machine');
  });

  it('on the site, links back to the home page and explains how to measure your machine', async () => {
    mkdirSync(join(folder, 'site'));
    writeLab(fileURLToPath(new URL('../../../', import.meta.url)), join(folder, 'site'));
    const server = createServer((request, response) => {
      if (request.url !== '/pawl/lab.html') response.writeHead(404).end();
      else
        response
          .writeHead(200, { 'content-type': 'text/html' })
          .end(readFileSync(join(folder, 'site/lab.html')));
    }).listen(0, '127.0.0.1');
    onTestFinished(() => void server.close());
    await once(server, 'listening');
    const home = `http://127.0.0.1:${(server.address() as AddressInfo).port}/pawl/`;
    const page = await BrowserPage.open(`${home}lab.html`);
    await until(async () => (await page.text('.machine')) !== '');
    expect(await page.text('.machine')).toContain('npx pawl-lab page');
    expect(await page.evaluate(`document.querySelector('nav a').href`)).toBe(home);
  });

  it('pawl-lab page exits with 64 for an unwritable --out or an invalid --port', () => {
    const page = (...args: string[]) =>
      spawnSync(process.execPath, [bin, 'page', ...args], { encoding: 'utf8' });
    const refused = [page('--out', join(folder, 'no', 'lab.html')), page('--port', '70000')];
    expect(refused.map(({ status }) => status)).toEqual([64, 64]);
    expect(refused.map(({ stderr }) => stderr).join('')).toMatch(
      /--out must be a file that can be written.*\n.*--port must be/,
    );
  });

  it('asks for a prediction before it shows the result', async () => {
    const page = await open();
    expect(await page.text('#late .verdict')).toMatch(/Answer first/);
    await page.click('#late summary');
    expect(await page.text('#late .call')).toMatch(/\/\/ \?$/);
    await page.click('#late .choices button');
    expect(await page.text('#late .said')).toMatch(/100/);
    expect(await page.text('#late .measured')).toMatch(/200/);
    expect(await page.text('#late .call')).toMatch(/bLost: true, value: 200/);
  });

  it('goes on to the next step, and is never wider than the window', async () => {
    const page = await open();
    await page.click('#late .choices button');
    await page.click('#late .next');
    expect(await page.evaluate(`document.querySelector('[value=client]').checked`)).toBe(true);
    expect(await page.text('#late .verdict')).toMatch(/Answer first/);
    for (const seconds of [0, 7, 14, 18, 20]) {
      const wider = await page.evaluate(`{
        const slider = document.querySelector('#pause');
        slider.value = ${seconds};
        slider.dispatchEvent(new Event('input', { bubbles: true }));
        document.documentElement.scrollWidth - document.documentElement.clientWidth
      }`);
      expect(wider, `with a sleep of ${seconds} s`).toBe(0);
    }
    await page.click('#turns .choices button');
    await page.click('#turns .next');
    expect(await page.text('#turns .verdict')).toMatch(/^9 of 10 clients finished/);
    expect(await page.text('#turns .next')).toBe('');
  });
});
