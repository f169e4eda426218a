import { setTimeout as sleep } from 'node:timers/promises';

/* Runs the rows of one subject, and prints their outcomes as its last line. What would end an application fails the running rows. */

const { table, title, kind, server, withoutPawl } = JSON.parse(process.argv[2]);
const { SUBJECTS } = await import(`./${table}.ts`);
const subject = SUBJECTS.find((each) => each.title === title && each.server === kind);
const rows = await (withoutPawl ? subject.rowsWithoutPawl : subject.rows)(server);

const outcomes = {};
const running = new Set<(error: Error) => void>();
for (const event of ['uncaughtException', 'unhandledRejection'])
  process.on(event, (error) => {
    for (const crash of running) crash(error);
  });

async function work() {
  for (let row = rows.shift(); row !== undefined; row = rows.shift()) {
    const crash = (error) => {
      outcomes[row.title] ??= `crash: ${error?.stack ?? error}`;
    };
    running.add(crash);
    const outcome = await row.run().then(
      () => 'passed',
      ({ message }) => message,
    );
    // Closing the row's connections can cause a crash too.
    await sleep(10);
    running.delete(crash);
    outcomes[row.title] ??= outcome;
  }
}
await Promise.all(Array.from({ length: subject.concurrency }, work));
process.stdout.write(`\n${JSON.stringify(outcomes)}`, () => process.exit());
