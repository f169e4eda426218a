import type { Engine } from '../engines/engine.ts';
import type { AnswerOf, CallOf } from '../protocol/calls.ts';
import type { Clock } from '../runtime/clock.ts';
import { inspectLock, listLocks } from './inspection.ts';
import { listJobs } from './jobs.ts';
import { readTroubles } from './troubles.ts';

/** The calls that only read. */
export type Question = CallOf<'inspect'> | CallOf<'list'> | CallOf<'jobs'> | CallOf<'troubles'>;

/** Answers a call that only reads. It needs no node, which would also clean up after ended sessions. */
export async function answerQuestion(
  engine: Engine,
  call: Question,
  clock: Clock,
): Promise<AnswerOf<Question['method']>> {
  const nowMs = clock.wallMs();
  switch (call.method) {
    case 'inspect':
      return inspectLock(engine, call.name, nowMs);
    case 'list': {
      const locks = await listLocks(engine, call, nowMs);
      return { locks, more: locks.length === call.limit };
    }
    case 'jobs':
      return listJobs(engine, call, nowMs);
    case 'troubles':
      return readTroubles(engine, call.names, nowMs);
  }
}
