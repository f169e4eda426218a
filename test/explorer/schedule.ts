/**
 * The language of schedules. A schedule lists the faults of one run, one in each line:
 *
 *     hold A's first cancel to S1 until B has queued for x
 *
 * It names a message by its sender, ordinal, kind and receiver, and ends a fault at a named event. An unrelated message that a
 * later version of Pawl adds therefore doesn't change what the line means.
 */
import type { FaultKind } from '../simulation/fault-kinds.ts';

/** How a line begins for each kind of fault. */
const WORDING = {
  /** The message waits, and so do all later ones in its direction of its connection. The sender may time out meanwhile. */
  delays: 'hold MESSAGE',
  /** The sender sees a broken connection immediately, although its message is still on its way. */
  lateArrivals: 'break the connection, but hold MESSAGE',
  /** Both ends see a broken connection, if the message has one. */
  lostMessages: 'lose MESSAGE',
  /** The message arrives now, and again later, as it does when a proxy retries. */
  doubledMessages: 'deliver MESSAGE, and hold a copy',
  /** The receiver stops. When it resumes, its overdue timers fire before it reads its messages, as they do in Node. */
  pauses: 'pause RECEIVER just before MESSAGE,',
  /** Like a pause, but the machine sleeps. That postpones its timers, so it reads its messages first. */
  sleeps: 'suspend the machine of RECEIVER just before MESSAGE,',
} satisfies Partial<Record<FaultKind, string>>;

export type Kind = keyof typeof WORDING;

/** When a hold or a pause is over at the latest. This is longer than a session's TTL and than every timeout of a call. */
export const MAX_FAULT_MS = 20_000;

/** When a fault ends. Without `until`, it lasts for {@link MAX_FAULT_MS}. */
export interface Ending {
  /** The name of an event that follows the start of the fault. */
  readonly until?: string;
  /** Whether the fault also lasts until all other messages have arrived, including those that they cause. */
  readonly waitsForQuiet?: boolean;
  /** Whether the hang-ups that the fault has held back arrive only after the receiver has done all its other work. */
  readonly hasLateHangUps?: boolean;
}

export interface Fault {
  readonly kind: Kind;
  /** The name of the message at which the fault begins. */
  readonly message: string;
  readonly ending?: Ending;
}

export type Schedule = readonly Fault[];

const FULL_TIME = ` for ${MAX_FAULT_MS / 1000} seconds`;
const QUIET = ' and the network is quiet';
const LATE_HANG_UPS = ', with late hang-ups';
const ORDINALS = ['first', 'second', 'third', 'fourth', 'fifth', 'sixth', 'seventh', 'eighth', 'ninth'];

function ordinal(count: number): string {
  const suffix = Math.floor(count / 10) % 10 === 1 ? undefined : ['th', 'st', 'nd', 'rd'][count % 10];
  return ORDINALS[count - 1] ?? `${count}${suffix ?? 'th'}`;
}

/** Names the messages and events of one run, by counting those that would otherwise have the same name. */
export class Names {
  readonly #counts = new Map<string, number>();

  message(sender: string, kind: string, receiver: string): string {
    return `${sender}'s ${ordinal(this.#count(sender + kind + receiver))} ${kind} to ${receiver}`;
  }

  event(text: string): string {
    const count = this.#count(text);
    return count === 1 ? text : `${text} for the ${ordinal(count)} time`;
  }

  #count(key: string): number {
    const count = (this.#counts.get(key) ?? 0) + 1;
    this.#counts.set(key, count);
    return count;
  }
}

export function formatFault({ kind, message, ending = {} }: Fault): string {
  const receiver = message.slice(message.lastIndexOf(' to ') + ' to '.length);
  const start = WORDING[kind].replace('RECEIVER', receiver).replace('MESSAGE', message);
  if (kind === 'lostMessages') return start;
  const { until, waitsForQuiet, hasLateHangUps } = ending;
  const end = until === undefined ? FULL_TIME : ` until ${until}${waitsForQuiet ? QUIET : ''}`;
  return `${start}${end}${hasLateHangUps ? LATE_HANG_UPS : ''}`;
}

/** @throws Error if the line isn't exactly what {@link formatFault} would write. */
export function parseFault(line: string): Fault {
  const end = `(?:${FULL_TIME}| until (?<until>.+?)(?<quiet>${QUIET})?)?(?<late>${LATE_HANG_UPS})?`;
  for (const [kind, wording] of Object.entries(WORDING)) {
    const start = wording.replace('RECEIVER', '.+?').replace('MESSAGE', '(?<message>[^,]+?)');
    const { message, until, quiet, late } = new RegExp(`^${start}${end}$`).exec(line)?.groups ?? {};
    if (message === undefined) continue;
    const ending = { until, waitsForQuiet: quiet !== undefined, hasLateHangUps: late !== undefined };
    const fault = { kind: kind as Kind, message, ending };
    if (formatFault(fault) === line) return fault;
  }
  throw new Error(`"${line}" is not a fault. See docs/internals/explorer.md for the forms of a line.`);
}
