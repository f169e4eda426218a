import { EventEmitter } from 'node:events';
import type { Kind } from '../schedule.ts';
import type { Channel, Message, Process, Scheduler } from '../scheduler.ts';

const [OPEN, CLOSED] = [1, 3];
const [NORMAL_CLOSURE, ABNORMAL_CLOSURE] = [1000, 1006];

/**
 * One end of a TCP connection, with the part of a `ws` WebSocket that Pawl uses. Frames that were sent before a hang-up still
 * arrive, and the hang-up follows them as a message of its own.
 */
export class Socket extends EventEmitter {
  readonly OPEN = OPEN;
  readonly bufferedAmount = 0;
  readyState = OPEN;
  peer: Socket;
  /** Says what a schedule calls a frame that this end sends. */
  kindOf: (frame: string) => string;
  /** The faults that can happen to those frames. */
  faults: Kind[] = ['delays', 'lostMessages', 'pauses', 'sleeps'];
  readonly #scheduler: Scheduler;
  readonly #process: Process;
  readonly #channel: Channel = { isHeld: false };

  constructor(scheduler: Scheduler, process: Process) {
    super();
    this.#scheduler = scheduler;
    this.#process = process;
  }

  /** @returns the client's end and the server's end of a new connection */
  static pair(scheduler: Scheduler, client: Process, server: Process): [Socket, Socket] {
    const [near, far] = [new Socket(scheduler, client), new Socket(scheduler, server)];
    near.peer = far;
    far.peer = near;
    near.faults.push('lateArrivals');
    return [near, far];
  }

  send(frame: string): void {
    if (this.readyState !== OPEN) return;
    const { peer } = this;
    this.post(this.kindOf(frame), () => peer.#receive('message', frame), {
      payload: frame,
      faults: this.faults,
      isMoot: () => peer.readyState !== OPEN,
      deliverCopy: () => peer.emit('copy', frame),
      breakConnection: (isLost) => {
        if (isLost) for (const end of [this, peer]) this.#scheduler.clear(end.#channel);
        this.terminate();
        if (isLost) peer.terminate();
      },
    });
  }

  // A server stops reading from a client that floods it, which no scenario does.
  pause(): void {}
  resume(): void {}

  ping(): void {
    const { peer } = this;
    const pong = () => peer.post('pong', () => this.#receive('pong'));
    this.post('ping', () => peer.readyState === OPEN && pong());
  }

  close(code: number, reason: string): void {
    if (this.readyState !== OPEN) return;
    const scheduler = this.#scheduler;
    const { peer } = this;
    if (code !== NORMAL_CLOSURE || reason !== '') scheduler.history.noteLoss([this.#process, peer.#process]);
    scheduler.note(`${this.#process.name} has hung up on ${peer.#process.name}`);
    this.post('hang-up', () => peer.#closed(code, reason), { faults: ['delays'] });
    // A paused process only learns of a broken connection when it resumes.
    if (this.#process.isPaused) peer.post('reset', () => this.#closed(code, reason));
    else this.#closed(code, reason);
  }

  terminate(): void {
    this.close(ABNORMAL_CLOSURE, '');
  }

  /** Sends a message in order with this end's frames. By default, it can't have a fault of its own. */
  post(kind: string, deliver: () => void, more?: Partial<Message>): void {
    const [from, to] = [this.#process, this.peer.#process];
    this.#scheduler.send({ from, to, kind, channel: this.#channel, faults: [], deliver, ...more });
  }

  #receive(event: string, frame?: string): void {
    if (this.readyState === OPEN) this.emit(event, frame);
  }

  #closed(code: number, reason: string): void {
    if (this.readyState !== OPEN) return;
    this.readyState = CLOSED;
    queueMicrotask(() => this.emit('close', code, reason));
  }
}
