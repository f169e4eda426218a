/** Ignoring that option would turn a skip into the removal of the job, so the command and the lock server reject it with this. */
export const DONE_TICK_GONE =
  'A reset no longer sets a done tick, and nothing has changed. To give up ticks, use "pawl skip-job JOB --through TICK", with --create for a job that the store doesn\'t know yet. To rename a job, pass renamedFrom to every. To run a tick again, use "pawl run-job JOB --tick TICK".';
