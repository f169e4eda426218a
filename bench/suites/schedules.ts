/** How the cost of `every` grows with the number of schedules, and what idle schedules send to the store. */
import { setTimeout as sleep } from 'node:timers/promises';
import { Gateway } from '../../test/engines/gateway.ts';
import { haveRedis, RedisServer } from '../../test/support/servers/redis-server.ts';
import { TODAY } from '../packages.ts';
import { started, suite } from '../resources.ts';
import { quick } from '../settings.ts';
import { median } from '../statistics.ts';
import { printTable } from '../table.ts';

const PERIOD_MS = quick ? 8000 : 30_000;
const TICKS = quick ? 1 : 3;
/** By then, the runs have ended, and the client has closed its idle session. */
const QUIET_FROM_MS = PERIOD_MS * 0.6;
const QUIET_UNTIL_MS = PERIOD_MS * 0.95;

await suite(haveRedis(), async () => {
  const { port } = await started(new RedisServer());
  // The first round only warms up the code.
  await measure(port, 1000, 1);
  const [few, many] = [await measure(port, 100, TICKS), await measure(port, 1000, TICKS)];
  printTable('Schedules of one client on Redis, for each tick', [
    ['', '100 schedules', '1,000 schedules', 'ratio'],
    ['CPU time in ms', few.cpuMs, many.cpuMs, many.cpuMs / few.cpuMs],
    ['ms until the last run starts', few.lateMs, many.lateMs, many.lateMs / few.lateMs],
    ['messages between two ticks', few.idleMessages, many.idleMessages, ''],
  ]);
});

async function measure(port: number, count: number, ticks: number) {
  const { connect } = await TODAY.load('pawl');
  const gateway = await new Gateway(port).start();
  const pawl = await connect(`redis://127.0.0.1:${gateway.port}`);
  const sleepUntil = (atMs: number) => sleep(Math.max(0, atMs - Date.now()));
  let [runs, lastRunMs] = [0, 0];
  const job = () => {
    runs += 1;
    lastRunMs = Date.now();
  };
  try {
    // Start just after a tick, so that all schedules have the same first one.
    const startMs = Math.ceil(Date.now() / PERIOD_MS) * PERIOD_MS;
    await sleepUntil(startMs + 10);
    for (let i = 0; i < count; i += 1) pawl.every(`${startMs}:${i}`, PERIOD_MS, job, { onCrash: 'repeat' });
    const rounds = [];
    for (let round = 1; round <= ticks; round += 1) {
      const tickMs = startMs + round * PERIOD_MS;
      await sleepUntil(tickMs - 50);
      const before = process.cpuUsage();
      await sleepUntil(tickMs + QUIET_FROM_MS);
      const messages = gateway.messages;
      await sleepUntil(tickMs + QUIET_UNTIL_MS);
      const { user, system } = process.cpuUsage(before);
      if (!quick && runs !== round * count) throw new Error(`${runs} runs instead of ${round * count}.`);
      rounds.push({
        cpuMs: (user + system) / 1000,
        lateMs: lastRunMs - tickMs,
        idle: gateway.messages - messages,
      });
    }
    return {
      cpuMs: median(rounds.map(({ cpuMs }) => cpuMs)),
      lateMs: median(rounds.map(({ lateMs }) => lateMs)),
      idleMessages: Math.max(...rounds.map(({ idle }) => idle)),
    };
  } finally {
    await pawl.close();
    await gateway.stop();
  }
}
