import type { Jobs } from '../recipes/jobs/jobs.ts';

/** The jobs of each client, which are not public. `PawlModule` waits for them without a drain, which would reject requests. */
export const JOBS_OF_CLIENT = new WeakMap<object, Jobs>();
