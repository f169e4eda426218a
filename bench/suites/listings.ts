/** How long it takes to list the unfinished runs of `once`, in the library and with the command. */
import { execFileSync } from 'node:child_process';
import { ONCE_DATABASES } from '../once-databases.ts';
import { perRelease, TODAY } from '../packages.ts';
import { resources, suite } from '../resources.ts';
import { scaled } from '../settings.ts';
import { median } from '../statistics.ts';
import { printTable } from '../table.ts';

/** The numbers of unfinished runs. */
const SIZES = [scaled(100), scaled(1000)];
/** How many finished records the table has for each unfinished one. */
const FINISHED = 100;

async function medianMs(task: () => unknown): Promise<number> {
  const timesMs: number[] = [];
  while (timesMs.length < scaled(5)) {
    const startMs = performance.now();
    await task();
    timesMs.push(performance.now() - startMs);
  }
  return median(timesMs);
}

async function measure(kind: string, url: string): Promise<void> {
  const { once, onceStore } = await TODAY.load('pawl/fences/once');
  const store = resources.adopt(onceStore(url), (each) => each.close());
  const add = async (id: number) => {
    await once(store, `failed-${id}`, () => Promise.reject(new Error('The provider is down.')), {
      onCrash: 'refuse',
    }).catch(() => {});
    await Promise.all(Array.from({ length: FINISHED }, (_, i) => store.finish(`paid-${id}-${i}`, '"paid"')));
  };
  const tasks = await perRelease(async (release) => {
    const records = resources.adopt((await release.load('pawl/fences/once')).onceStore(url), (each) =>
      each.close(),
    );
    const env = { PATH: process.env.PATH };
    const command = (...args: string[]) =>
      execFileSync(process.execPath, [release.bin, ...args, '--db', url], { env });
    return {
      'store.list()': () => records.list(),
      'pawl once ls': () => command('once', 'ls'),
    };
  });
  const rows = new Map<string, number[]>();
  let count = 0;
  for (const size of SIZES) {
    while (count < size) await add(++count);
    for (const [release, named] of Object.entries(tasks))
      for (const [name, task] of Object.entries(named)) {
        const label = `${name}, ${release}`;
        rows.set(label, [...(rows.get(label) ?? []), await medianMs(task)]);
      }
  }
  printTable(`${kind}: listings, in ms`, [
    ['', ...SIZES.map((size) => `${size} entries`)],
    ...[...rows].map(([label, timesMs]) => [label, ...timesMs]),
  ]);
}

await suite(ONCE_DATABASES.length > 0, async () => {
  for (const { kind, start } of ONCE_DATABASES) await measure(kind, await start());
});
