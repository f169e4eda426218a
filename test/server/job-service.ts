import { onTestFinished } from 'vitest';
import { MemoryStore, memoryEngine } from '../../src/engines/memory/index.ts';
import { clockAt } from '../releases/clock-at.ts';
import type { BrowserPage } from './browser.ts';
import { client, running, until } from './setup.ts';

/** A period of days whose next tick is two to four seconds away. */
export const dueSoon = (): number => Math.ceil((Date.now() + 2000) / 2000);
export const row = (name: string): string => `#job-rows [data-key="${name}"]`;

/** A server, and a way to start instances on its store whose clocks are `agoMs` behind. */
export async function service(options = {}) {
  const store = new MemoryStore();
  const { server, entries } = await running({ engine: memoryEngine({ store }), ...options });
  const ended = Promise.withResolvers<void>();
  async function instance(agoMs = 0) {
    const clock = clockAt(() => Date.now() - agoMs);
    const engine = memoryEngine({ store });
    onTestFinished(() => engine.close());
    const pawl = await client(engine, { clock, log: () => {} });
    onTestFinished(() => ended.resolve());
    return pawl;
  }
  const pawl = await instance();
  const job = async (name: string) => (await pawl.inspect(name)).job;
  /** Leaves a schedule whose only instance stopped that long ago. */
  async function abandon(
    name: string,
    agoMs: number,
    when: Parameters<typeof pawl.every>[1],
    settings: object,
  ) {
    const old = await instance(agoMs);
    old.every(name, when, () => {}, settings);
    await until(async () => (await job(name)) !== undefined);
    await old.close();
  }
  return { url: server.url, store, entries, pawl, instance, job, abandon, hang: () => ended.promise };
}

/** Opens the dialog of one of a job's buttons, as soon as that works. */
export async function openDialog(page: BrowserPage, action: string): Promise<void> {
  const button = `#job [data-action=${action}][aria-disabled=false]`;
  await until(() =>
    page.evaluate<boolean>(
      `{ const button = document.querySelector('${button}'); button?.click(); button !== null }`,
    ),
  );
}

/** Enters a name into the open dialog, and submits it. */
export async function confirm(page: BrowserPage): Promise<void> {
  await page.enter('#operate-by', 'ada');
  await page.click('#operate-submit');
}

export async function submit(page: BrowserPage, action: string): Promise<void> {
  await openDialog(page, action);
  await confirm(page);
}
