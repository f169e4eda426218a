/** How the cost of a burst of `once` grows with its size, and how soon the callers of one key get its result with `waitMs`. */
import { setTimeout as sleep } from 'node:timers/promises';
import { Gateway } from '../../test/engines/gateway.ts';
import { ONCE_DATABASES } from '../once-databases.ts';
import { TODAY } from '../packages.ts';
import { resources, suite } from '../resources.ts';
import { scaled } from '../settings.ts';
import { printTable } from '../table.ts';

const SIZES = [scaled(500), scaled(5000)];
const OPERATION_MS = 1000;

let warnings = 0;
process.on('warning', () => (warnings += 1));

function heapKib(): number {
  gc();
  return process.memoryUsage().heapUsed / 1024;
}

async function measure(kind: string, address: string): Promise<void> {
  const { once, onceStore } = await TODAY.load('pawl/fences/once');
  const url = new URL(address);
  const gateway = resources.adopt(await new Gateway(Number(url.port)).start(), (each) => each.stop());
  url.port = String(gateway.port);
  if (kind === 'MongoDB') url.search = 'directConnection=true';
  const store = resources.adopt(onceStore(url.href), (each) => each.close());
  const burst = async (size: number, call: (id: number) => Promise<unknown>) => {
    const [heap, messages, warned] = [heapKib(), gateway.messages, warnings];
    const calls = Promise.all(Array.from({ length: size }, (_, id) => call(id)));
    await new Promise((resolve) => process.nextTick(resolve));
    const [kib, startMs] = [heapKib() - heap, performance.now()];
    await calls;
    return [performance.now() - startMs, (gateway.messages - messages) / size, kib / size, warnings - warned];
  };
  const pay = (prefix: string) => (id: number) =>
    once(store, `${prefix}-${id}`, () => 'paid', { onCrash: 'refuse' });
  const share = (key: string) => () =>
    once(store, key, () => sleep(OPERATION_MS, 'paid'), { onCrash: 'refuse', waitMs: 60_000 });
  await burst(SIZES[1], pay('warm'));
  const rows = [];
  for (const size of SIZES) rows.push([`${size} keys`, ...(await burst(size, pay(`order-${size}`)))]);
  for (const size of [1, ...SIZES].map((count) => count + 1))
    rows.push([
      `${size} calls of one key, which takes ${OPERATION_MS} ms`,
      ...(await burst(size, share(`one-${size}`))),
    ]);
  printTable(`${kind}: a burst of once`, [
    ['', 'ms', 'messages for each call', 'KiB for each call', 'warnings'],
    ...rows,
  ]);
}

await suite(ONCE_DATABASES.length > 0, async () => {
  for (const { kind, start } of ONCE_DATABASES) await measure(kind, await start());
});
