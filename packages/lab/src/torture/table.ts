import { type Cell, type Table, verdict, yesNo } from '../lesson.ts';
import { Renderer, wrap } from '../render.ts';
import type { RunResult } from './run.ts';
import type { TortureReport } from './torture.ts';

const LEGEND = [
  'updates: increments that were committed. lost: those that are missing in the counter at the end.',
  'late: writes over something that the writer had not read. One of them can undo many updates.',
  'refused: writes that the fence refused.',
  'stuck: after a holder was paused or killed, nobody got the lock for this time, in s.',
  'The other locks have no token, so a fence has nothing to check.',
];

/** The report as text: tables of at most 80 columns, facts about the machine, and what the columns mean. */
export function renderReport(report: TortureReport, stream: NodeJS.WritableStream): string {
  const { machine, fencedOnesHeld, results, unmeasured } = report;
  const { node, cpus, loadBefore, seconds: forSeconds, ttlMs, heldUpMs } = machine;
  const renderer = new Renderer(stream);
  const notes = [
    ...results
      .filter(({ crashes }) => crashes.length > 0)
      .map(({ target, crashes }) => `${target}: ${crashes.length} crashed by themselves: ${reason(crashes)}`),
    ...unmeasured.map(({ target, kind, why }) => `${target}: ${kind}: ${why}`),
  ];
  const paragraphs = [
    wrap(
      `Node ${node}, ${cpus} CPUs, load ${loadBefore.toFixed(1)} before. ${forSeconds} s a target, TTL ${ttlMs / 1000} s. The process that pauses and kills was itself held up for ${heldUpMs} ms at most.`,
    ),
    ...(results.length === 0 ? [] : [renderer.table(losses(results)), renderer.table(injuries(results))]),
    ...(notes.length === 0 ? [] : [notes.map((note) => wrap(note)).join('\n')]),
    LEGEND.map((line) => wrap(line)).join('\n'),
    ...(fencedOnesHeld ? [] : ['A fenced run lost updates, or did none.']),
  ];
  return `${paragraphs.join('\n\n')}\n`;
}

function losses(results: readonly RunResult[]): Table {
  return {
    columns: ['lock', 'fence', 'updates', 'lost', 'late', 'refused', 'stuck', 'longest'],
    rows: results.map((each): Cell[] => [
      nameOf(each),
      yesNo(each.fenced),
      each.updates,
      verdict(String(each.lost), each.lost === 0),
      each.lateWrites,
      each.fenced ? each.refused : '-',
      seconds(each.wedgesMs.reduce((sum, ms) => sum + ms, 0)),
      seconds(Math.max(0, ...each.wedgesMs)),
    ]),
  };
}

function injuries(results: readonly RunResult[]): Table {
  return {
    columns: ['lock', 'fence', 'pauses', 'kills', 'throttles', 'cuts', 'restarts'],
    rows: results.map(({ injuries: each, ...result }) => [
      nameOf(result),
      yesNo(result.fenced),
      each.stops,
      each.kills,
      each.throttles,
      each.cuts,
      each.restarts,
    ]),
  };
}

function nameOf({ kind, target }: Pick<RunResult, 'kind' | 'target'>): string {
  return kind === 'pawl' ? `Pawl on ${target}` : target;
}

/** Why the first worker crashed: the line with the error, or the whole output. */
function reason([first = '']: readonly string[]): string {
  return first.split('\n').find((line) => /^\w*Error\b/.test(line)) ?? first.trim();
}

function seconds(ms: number): string {
  return (ms / 1000).toFixed(2);
}
