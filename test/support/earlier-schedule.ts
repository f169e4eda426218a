import { expect } from 'vitest';
import { connect } from '../../src/index.ts';
import { clockAt } from '../releases/clock-at.ts';

/** Leaves a job as if an instance had registered its schedule `agoMs` ago, so that a test needn't wait for its first ticks. */
export async function registerEarlier(where: string, agoMs: number, [name, when, settings], options = {}) {
  await using pawl = await connect(where, { ...options, clock: clockAt(() => Date.now() - agoMs) });
  pawl.every(name, when, expect.unreachable, settings);
  await expect.poll(async () => (await pawl.inspect(name)).job?.schedule).toBeDefined();
}
