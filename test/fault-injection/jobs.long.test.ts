import { describe, expect, it } from 'vitest';
import { havePostgres } from '../engines/postgres-server.ts';
import { sufferJobs } from './jobs.ts';

describe.skipIf(!havePostgres())('a job on three replicas', () => {
  it('J1, S7: each tick takes effect once, though replicas are killed and stopped at their work', async () => {
    const report = await sufferJobs({ ticks: 5, intervalMs: 100, ttlMs: 500, workMs: 30, troubleEvery: 2 });
    expect(report.effects).toEqual([1, 1, 1, 1, 1]);
    expect([report.killed, report.stopped]).toEqual([1, 1]);
    // There are 5 ticks, but more starts. Other replicas have repeated the work that was interrupted.
    expect(report.begun).toBeGreaterThan(5);
  });
});
