/**
 * One instance of an application whose scheduled jobs do nothing. It takes an {@link Instance} as JSON, and responds to each
 * message with a {@link Report}. All libraries keep their default settings.
 */
import { createRequire } from 'node:module';

export interface Instance {
  /** The name of a peer, or the URL of the main module of a release of Pawl. */
  readonly library: string;
  /** The folder in which the peers are installed. */
  readonly peersFolder: string;
  readonly url: string;
  readonly jobs: number;
  readonly cron: string;
}

/** What the process has done since its start. */
export interface Report {
  readonly cpuMs: number;
  /** The time of day at which each run has started. */
  readonly startsMs: readonly number[];
}

const { library, peersFolder, url, jobs, cron }: Instance = JSON.parse(process.argv[2]);
const peer = createRequire(`${peersFolder}/`);
const names = Array.from({ length: jobs }, (_, i) => `job${i}`);
const startsMs: number[] = [];
const job = async () => void startsMs.push(Date.now());

if (library === 'graphile-worker') await startGraphileWorker();
else if (library === 'pg-boss') await startPgBoss();
else await startPawl();

process.on('disconnect', () => process.exit());
process.on('message', () => {
  const { user, system } = process.cpuUsage();
  process.send({ cpuMs: (user + system) / 1000, startsMs } satisfies Report);
});
process.send('started');

async function startPawl(): Promise<void> {
  const pawl = await (await import(library)).connect(url);
  for (const name of names) pawl.every(name, cron, job, { onCrash: 'repeat', timezone: 'UTC' });
}

async function startGraphileWorker(): Promise<void> {
  const { Logger, parseCronItems, run } = peer('graphile-worker');
  await run({
    connectionString: url,
    taskList: Object.fromEntries(names.map((name) => [name, job])),
    parsedCronItems: parseCronItems(names.map((task) => ({ task, match: cron }))),
    // By default, it prints a line for each run.
    logger: new Logger(() => (level: string, message: string) => level === 'error' && console.error(message)),
  });
}

async function startPgBoss(): Promise<void> {
  const boss = new (peer('pg-boss').PgBoss)(url).on('error', console.error);
  await boss.start();
  for (const name of names) {
    await boss.createQueue(name);
    await boss.schedule(name, cron);
    await boss.work(name, job);
  }
}
