import { expect, it } from 'vitest';
import { documentedPrograms, runProgram } from '../support/servers/server-tools.ts';

const SCHEDULER = documentedPrograms('reference/schedulers').find((text) => text.includes('cron.schedule'));

it.each(['America/New_York', 'Asia/Tokyo'])(
  'J1: an instance in %s schedules the same tick (docs/reference/schedulers.md)',
  (TZ) => {
    const program = `${SCHEDULER} console.log(task.getNextRun()); task.destroy();`;
    expect(runProgram(program, { TZ })).toContain('T03:00:00.000Z');
  },
);
