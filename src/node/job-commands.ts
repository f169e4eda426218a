/** The calls with which an operator changes a job. */

import type { Engine } from '../engines/engine.ts';
import { invalidArgument } from '../errors/invalid-argument.ts';
import type { CallOf, ResponseOf } from '../protocol/calls.ts';
import { printable } from '../runtime/printable.ts';
import type { Committer } from './committer.ts';
import { readHistory } from './jobs.ts';

export async function operateJob(
  engine: Engine,
  committer: Committer,
  { name, action, by }: CallOf<'operateJob'>,
): Promise<ResponseOf<'operateJob'>> {
  const tickMs = action.kind === 'run' ? action.tickMs : undefined;
  const history = tickMs === undefined ? [] : await readHistory(engine, name);
  // An extra run proves nothing, because it may have failed for not being a tick.
  const hasRun = history.some((line) => line.tickMs === tickMs && !line.extra);
  return committer.submit({ kind: 'operateJob', name, action, by, hasRun });
}

/** @throws InvalidArgumentError if the reset would do harm */
export async function resetJob(
  committer: Committer,
  { name, doneTickMs }: CallOf<'resetJob'>,
): Promise<ResponseOf<'resetJob'>> {
  const outcome = await committer.submit({ kind: 'resetJob', name, doneTickMs });
  if (outcome.kind === 'reset') return outcome;
  throw invalidArgument('doneTick', `The job "${printable(name)}" ${outcome.problem}`);
}
