/** How the cost of `every` grows with the number of schedules, what their start costs, and what idle schedules send to the store. */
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
const CRON_SCHEDULES = 400;

await suite(haveRedis(), async () => {
  const { port } = await started(new RedisServer());
  // This comes first, because an application's start doesn't run on warm code.
  const start = await measureStart(port);
  printTable(`The start of ${CRON_SCHEDULES} new schedules with different cron expressions, on Redis`, [
    ['', 'measured'],
    ['CPU time in ms for which the calls block', start.blockedMs],
    ['CPU time in ms until the store has them all', start.totalMs],
    ['messages while they are idle', start.idleMessages],
  ]);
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

async function measureStart(port: number) {
  const { connect } = await TODAY.load('pawl');
  const gateway = await new Gateway(port).start();
  const pawl = await connect(`redis://127.0.0.1:${gateway.port}`);
  const schedules = Array.from({ length: CRON_SCHEDULES }, (_, i) => `${i % 60} ${i % 7} 1 * *`);
  try {
    const before = process.cpuUsage();
    for (const [i, when] of schedules.entries())
      pawl.every(`digest:${i}`, when, () => {}, { onCrash: 'skip', timezone: 'Europe/Berlin' });
    const blockedMs = cpuMsSince(before);
    while ((await Array.fromAsync(pawl.jobs('digest:'))).length < CRON_SCHEDULES) await sleep(500);
    const totalMs = cpuMsSince(before);
    await sleep(QUIET_FROM_MS + 5000);
    const messages = gateway.messages;
    await sleep(QUIET_UNTIL_MS - QUIET_FROM_MS);
    return { blockedMs, totalMs, idleMessages: gateway.messages - messages };
  } finally {
    await pawl.close();
    await gateway.stop();
  }
}

function cpuMsSince(before: NodeJS.CpuUsage): number {
  const { user, system } = process.cpuUsage(before);
  return (user + system) / 1000;
}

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
      const cpuMs = cpuMsSince(before);
      if (!quick && runs !== round * count) throw new Error(`${runs} runs instead of ${round * count}.`);
      rounds.push({
        cpuMs,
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
