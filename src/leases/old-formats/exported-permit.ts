import type { ClientContext } from '../context.ts';
import { responseOf } from '../retries.ts';

/** Whether the lock is a semaphore. `lease.resource` depends on that, and the first layout of an exported lease doesn't say. */
export async function isSemaphore({ service, clock }: ClientContext, name: string): Promise<boolean> {
  const { permits } = await responseOf(clock, () => service.ask({ method: 'inspect', name }));
  return permits !== null;
}
