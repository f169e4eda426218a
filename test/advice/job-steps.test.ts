import { describe, expect, it } from 'vitest';
import { sleep } from '../../src/runtime/clock.ts';
import { World } from '../client/world.ts';
import { quote } from './database-setup.ts';

const OPTIONS = new Function(`return ${quote('reference/schedulers', /date, sendReport, (\{.*?\})/s)}`)();
const ROWS = 20;

/** Runs a scheduler's handler on two instances, for the same tick. @returns the number of rows in each report */
async function reportsOf(handler, { rowMs = 100, failsAt = -1 } = {}) {
  const [world, rows, reports] = [new World(), [], []];
  const runs = [world.process(), world.process()].map(({ pawl, clock }) => {
    async function importRows() {
      for (let row = 0; row < ROWS; row++) {
        await sleep(clock, rowMs);
        if (row === failsAt) throw new Error('The feed is down.');
        rows.push(row);
      }
    }
    const job = (name, callback) => pawl.oncePer(name, { exactly: 1 }, callback, OPTIONS);
    return handler(job, importRows, () => reports.push(rows.length));
  });
  await world.settle(Promise.allSettled(runs), 300_000);
  return reports;
}

describe('a report that needs the rows of an import (docs/tasks/jobs.md)', () => {
  const oneJob = (job, importRows, sendReport) => job('nightly', () => importRows().then(sendReport));

  it.each([
    ['is quick', 100],
    ['takes two minutes', 6000],
  ])('J1: is sent once with all rows if both are in one job, and the import %s', async (_, rowMs) => {
    expect(await reportsOf(oneJob, { rowMs })).toEqual([ROWS]);
  });

  it("isn't sent if both are in one job, and the import fails", async () => {
    expect(await reportsOf(oneJob, { failsAt: 10 })).toEqual([]);
  });

  it('misses the rows if each is a job of its own', async () => {
    const twoJobs = async (job, importRows, sendReport) => {
      await job('import', importRows);
      await job('report', sendReport);
    };
    expect(await reportsOf(twoJobs)).toEqual([0]);
  });
});
