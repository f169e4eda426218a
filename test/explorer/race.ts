/** Reads and writes a race, which is a schedule together with its scenario and the promise that it breaks. */
import { formatFault, parseFault, type Schedule } from './schedule.ts';

export interface Race {
  /** The scenario and its setup, such as "retry with one server". */
  readonly target: string;
  readonly schedule: Schedule;
  /** The defects that bring the race back, now that it is fixed. */
  readonly mutants: readonly string[];
  /** The violation that it then ends in. */
  readonly breaks: string | undefined;
}

export function parseRace(text: string): Race {
  const fields = { scenario: [], mutant: [], breaks: [] };
  const schedule = [];
  for (const line of text.split('\n').map((each) => each.trim())) {
    const [, field, value] = /^(scenario|mutant|breaks): (.+)$/.exec(line) ?? [];
    if (field !== undefined) fields[field].push(value);
    else if (line !== '' && !line.startsWith('#')) schedule.push(parseFault(line));
  }
  return { target: fields.scenario[0], schedule, mutants: fields.mutant, breaks: fields.breaks[0] };
}

export function formatRace({ target, schedule, mutants, breaks }: Race): string {
  const defects = mutants.map((defect) => `mutant: ${defect}`);
  return [`scenario: ${target}`, ...schedule.map(formatFault), ...defects, `breaks: ${breaks}`].join('\n');
}
