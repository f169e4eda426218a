import { spawn } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import { WebSocket } from 'ws';
import { endProcess, findProgram } from '../../packages/lab/src/torture/servers/programs.ts';
import { havePackage } from '../support/servers/server-tools.ts';
import { until } from './setup.ts';

/** The path of a Chromium browser. `undefined` if this machine has none, and none could be installed. */
export const CHROMIUM = havePackage('chromium', () => installed() !== undefined) ? installed() : undefined;

function installed(): string | undefined {
  return findProgram('chromium') ?? findProgram('chromium-browser') ?? findProgram('google-chrome');
}

const FLAGS = [
  '--headless',
  '--no-sandbox',
  '--disable-gpu',
  '--disable-lcd-text',
  '--disable-dev-shm-usage',
  '--no-first-run',
  '--disable-background-networking',
  '--remote-debugging-port=0',
];

/** A page in a headless browser. It closes at the end of the test. */
export class BrowserPage {
  readonly #socket: WebSocket;
  readonly #answers = new Map<number, (message: Message) => void>();
  #last = 0;

  private constructor(socket: WebSocket) {
    this.#socket = socket;
    socket.on('message', (data) => {
      const message: Message = JSON.parse(data.toString());
      if (message.id !== undefined) this.#answers.get(message.id)?.(message);
    });
  }

  static async open(url: string): Promise<BrowserPage> {
    const folder = mkdtempSync(join(tmpdir(), 'pawl-browser-'));
    const child = spawn(String(CHROMIUM), [...FLAGS, `--user-data-dir=${folder}`, url], { stdio: 'ignore' });
    onTestFinished(async () => {
      await endProcess(child, 'SIGKILL');
      rmSync(folder, { recursive: true, force: true, maxRetries: 10 });
    });
    const portFile = join(folder, 'DevToolsActivePort');
    await until(() => existsSync(portFile) && readFileSync(portFile, 'utf8').includes('\n'));
    const [port] = readFileSync(portFile, 'utf8').split('\n');
    let address: string | undefined;
    await until(async () => {
      const response = await fetch(`http://127.0.0.1:${port}/json/list`);
      const pages = (await response.json()) as { url: string; webSocketDebuggerUrl: string }[];
      address = pages.find((page) => page.url.startsWith(url))?.webSocketDebuggerUrl;
      return address !== undefined;
    });
    const socket = new WebSocket(String(address));
    onTestFinished(() => socket.terminate());
    await new Promise((resolve, reject) => socket.once('open', resolve).once('error', reject));
    return new BrowserPage(socket);
  }

  /** The value of an expression in the page; `undefined` while it loads. */
  async evaluate<T>(expression: string): Promise<T> {
    const params = { expression, returnByValue: true, awaitPromise: true };
    const { result } = await this.#send('Runtime.evaluate', params);
    if (result?.exceptionDetails !== undefined) throw new Error(JSON.stringify(result.exceptionDetails));
    return result?.result?.value as T;
  }

  /** Drags the mouse from one point of the page through the others, and lets the page draw itself at each. */
  async drag(from: Point, ...through: Point[]): Promise<void> {
    await this.#mouse('mousePressed', from);
    for (const point of through) {
      await this.#mouse('mouseMoved', point);
      await this.evaluate('new Promise((resolve) => requestAnimationFrame(() => setTimeout(resolve)))');
    }
    await this.#mouse('mouseReleased', through.at(-1) ?? from);
  }

  /** Moves the mouse to the middle of an element. @returns that point */
  async aimAt(selector: string): Promise<Point> {
    const point = await this.evaluate<Point>(`{
      const { x, y, width, height } = document.querySelector(${JSON.stringify(selector)}).getBoundingClientRect();
      ({ x: x + width / 2, y: y + height / 2 })
    }`);
    await this.#send('Input.dispatchMouseEvent', { type: 'mouseMoved', ...point });
    return point;
  }

  /** Clicks whatever is at this point. @param clickCount 2 for the second click of a double click */
  async clickAt(point: Point, clickCount = 1): Promise<void> {
    for (const type of ['mousePressed', 'mouseReleased']) await this.#mouse(type, point, clickCount);
  }

  #mouse(type: string, point: Point, clickCount = 1): Promise<Message> {
    return this.#send('Input.dispatchMouseEvent', { type, ...point, button: 'left', buttons: 1, clickCount });
  }

  /** Sets the width of the screen, in CSS pixels. */
  async resize(width: number): Promise<void> {
    const params = { width, height: 844, deviceScaleFactor: 1, mobile: width < 600 };
    await this.#send('Emulation.setDeviceMetricsOverride', params);
  }

  /** A PNG of the top of the page. */
  async screenshot(width: number, height: number): Promise<Buffer> {
    const params = { clip: { x: 0, y: 0, width, height, scale: 1 }, captureBeyondViewport: true };
    return Buffer.from((await this.#send('Page.captureScreenshot', params)).result.data, 'base64');
  }

  /** Presses and releases a key, such as `Escape`. */
  async press(key: string): Promise<void> {
    const windowsVirtualKeyCode =
      { Tab: 9, Escape: 27, Enter: 13, ArrowLeft: 37, ArrowRight: 39 }[key] ??
      key.toUpperCase().charCodeAt(0);
    const text = key === 'Enter' ? '\r' : key.length === 1 ? key : undefined;
    for (const type of ['keyDown', 'keyUp'])
      await this.#send('Input.dispatchKeyEvent', { type, key, code: key, windowsVirtualKeyCode, text });
  }

  #send(method: string, params: object): Promise<Message> {
    const { promise, resolve } = Promise.withResolvers<Message>();
    this.#last += 1;
    this.#answers.set(this.#last, resolve);
    this.#socket.send(JSON.stringify({ id: this.#last, method, params }));
    return promise;
  }

  /** The visible text of an element; empty while the page loads. */
  async text(selector: string): Promise<string> {
    const found = `document.querySelector(${JSON.stringify(selector)})`;
    return (
      (await this.evaluate<string | undefined>(`${found}?.checkVisibility() ? ${found}.innerText : ''`)) ?? ''
    );
  }

  click(selector: string): Promise<void> {
    return this.evaluate(`document.querySelector(${JSON.stringify(selector)}).click()`);
  }

  async enter(selector: string, text: string): Promise<void> {
    const [where, what] = [selector, text].map((each) => JSON.stringify(each));
    await this.evaluate(
      `{ const field = document.querySelector(${where}); field.value = ${what}; field.dispatchEvent(new Event('input')); }`,
    );
  }
}

/** Waits until the element contains all these texts. @returns its text */
export async function waitForText(
  page: BrowserPage,
  selector: string,
  ...texts: readonly string[]
): Promise<string> {
  let seen = '';
  await until(async () => {
    seen = await page.text(selector);
    return texts.every((text) => seen.includes(text));
  });
  return seen;
}

/** Saves pictures of the page at several widths, if `PICTURES` names a folder for them. */
export async function takePictures(page: BrowserPage, view: string): Promise<void> {
  const folder = process.env.PICTURES;
  if (!folder) return;
  for (const width of [390, 900, 1100]) {
    await page.resize(width);
    writeFileSync(join(folder, `${view}-${width}.png`), await page.screenshot(width, 1000));
  }
}

/** A point in the visible part of the page, in CSS pixels from its top left corner. */
export interface Point {
  readonly x: number;
  readonly y: number;
}

interface Message {
  readonly id?: number;
  readonly result?: { readonly result?: { readonly value?: unknown }; readonly exceptionDetails?: object };
}
