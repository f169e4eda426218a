import {
  described,
  flag,
  list,
  named,
  nullable,
  number,
  object,
  oneOf,
  optional,
  text,
  type ValueOf,
  type Values,
} from '../../protocol/codecs.ts';

const runFields = {
  key: text,
  run: described('Identifies this attempt. You need it to settle the run.', text),
  state: described(
    'unfinished if it has thrown or counts as crashed, so that its outcome is unknown. hanging if it has been renewed for an hour.',
    oneOf('unfinished', 'hanging', 'running'),
  ),
  host: nullable(text),
  pid: nullable(number),
  startedAtMs: nullable(number),
  keepMs: described('How long its call keeps a result, or null for forever.', nullable(number)),
  error: described('What the operation has thrown.', optional(text)),
};
export type OnceRun = Values<typeof runFields>;

export const oncePage = named(
  'OncePage',
  object({
    nowMs: number,
    state: described(
      'Only complete means that no run is missing. partial: the server sees only some runs. reading: its latest read has not ended, and any runs are from an earlier one. absent: it has found no records, and was not told to expect any. unreadable: it cannot read them.',
      oneOf('complete', 'partial', 'reading', 'absent', 'unreadable'),
    ),
    problem: described('Why the state is partial, absent or unreadable.', optional(text)),
    unused: described(
      'True if the state is absent because the server has no database to look in.',
      optional(flag),
    ),
    readAtMs: described('When the server read these runs.', nullable(number)),
    readsAll: described(
      'False if you lack the read or break permission for some keys, so that their runs are left out.',
      flag,
    ),
    unfinished: described(
      'How many runs that you may read have an unknown outcome, even if they are not listed.',
      number,
    ),
    hanging: described(
      'How many runs that you may read have been renewed for an hour, even if they are not listed.',
      number,
    ),
    hangingKey: described('The key of the oldest of those that you may list.', optional(text)),
    you: described(
      'The name of your access token or certificate, or null without authentication.',
      nullable(text),
    ),
    found: described('How many runs match the search.', number),
    runs: list(
      named('OnceRun', object({ ...runFields, mayBreak: described('Whether you may settle it.', flag) })),
    ),
  }),
);
export type OncePage = ValueOf<typeof oncePage>;
