import { createRequire } from 'node:module';
import { join } from 'node:path';
import { installedOnce } from './servers/installed-once.ts';

const PACKAGES = 'cron@5.0.1 cron-parser@5.12.2 croner@11.2.3';

/** For each cron library, turns an expression and a time zone into the function that `every` takes. Installs them on first use. */
export function cronLibraries(): Record<
  string,
  (pattern: string, zone: string) => (after: Date) => Date | null
> {
  const install = 'echo {} > package.json; npm install --ignore-scripts --no-audit --no-fund $1';
  const load = createRequire(
    join(installedOnce(PACKAGES.replaceAll(/\W/g, '-'), install, PACKAGES), 'package.json'),
  );
  return {
    croner(pattern, timezone) {
      const times = new (load('croner').Cron)(pattern, { timezone });
      return (after) => times.nextRun(after);
    },
    'cron-parser': (pattern, tz) => (after) =>
      load('cron-parser').CronExpressionParser.parse(pattern, { currentDate: after, tz }).next().toDate(),
    cron(pattern, zone) {
      const times = new (load('cron').CronTime)(pattern, zone);
      return (after) => times.getNextDateFrom(after, zone).toJSDate();
    },
  };
}
