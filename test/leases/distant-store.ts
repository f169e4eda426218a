import { onTestFinished } from 'vitest';
import { sleep } from '../../src/runtime/clock.ts';
import { World } from '../client/world.ts';
import { Chance, drawIdsFrom } from '../simulation/chance.ts';
import { SEED } from '../support/seed.ts';

/** What lies between one client and the store. A test can change the fields at any time. */
export class Link {
  /** While this is true, every commit that changes something loses its race. */
  losesRaces = false;
  /** While this is true, the client only gets its own messages, and its engine says so. */
  isPooled = false;
  /** Replaces the delivery of a message. */
  onMessage = (deliver) => deliver();
  /** Replaces a commit. */
  onCommit = (commit, _writes) => commit();
  reads = 0;
  /** The most calls that have waited for a connection at the same time. */
  maxBacklog = 0;
  /** When each commit that changes something was sent, with its writes. */
  readonly commits = [];
}

/**
 * Makes the memory store of a `World` look like Postgres: calls take a round trip, share four connections, and several commits
 * can be in flight. All random choices come from the seed.
 */
export class DistantStore {
  readonly world;
  readonly chance = new Chance(SEED);
  readonly clock;
  readonly #roundTripMs: number;

  /** @param options `world`: pass one to have the test run through a lock server too, which needs its import in the test file */
  constructor({ world = new World(), roundTripMs = 2 } = {}) {
    onTestFinished(drawIdsFrom(this.chance));
    this.world = world;
    this.clock = world.time.clock();
    this.#roundTripMs = roundTripMs;
  }

  get nowMs(): number {
    return this.world.time.nowMs;
  }

  sleep(ms: number): Promise<void> {
    return sleep(this.clock, ms);
  }

  /** @param options `isPooled`: the client only gets its own messages, as behind a pooler. The rest go to `World.process`. */
  client({ isPooled = false, ...options } = {}) {
    const [link, entries] = [Object.assign(new Link(), { isPooled }), []];
    const wrap = (engine) => this.#wrap(engine, link);
    const process = this.world.process({ log: (entry) => entries.push(entry), wrap, ...options });
    onTestFinished(() => {
      Object.assign(link, new Link());
    });
    const overloads = () => entries.filter(({ event }) => event === 'lockOverloaded');
    return { ...process, link, overloads };
  }

  clients(count: number, options = {}) {
    return Array.from({ length: count }, () => this.client(options));
  }

  #wrap(engine, link: Link) {
    const hop = () => this.sleep(this.#roundTripMs * (0.4 + 0.2 * this.chance.share()));
    const [backlog, ownMessages] = [[], new Set()];
    let free = 4;
    const send = async (call) => {
      if (free > 0) free -= 1;
      else await new Promise((wake) => (link.maxBacklog = Math.max(link.maxBacklog, backlog.push(wake))));
      try {
        await hop();
        return await call();
      } finally {
        await hop();
        if (backlog.length > 0) backlog.shift()();
        else free += 1;
      }
    };
    const members = {
      isInProcess: false,
      commitsAtOnce: 3,
      get missesMessages() {
        return link.isPooled;
      },
      read: (query) => {
        link.reads += 1;
        return send(() => engine.read(query));
      },
      commit: (writes) => {
        const changes = writes.some(({ puts, deletes }) => puts.length + deletes.length > 0);
        if (changes) link.commits.push({ atMs: this.nowMs, writes });
        if (link.isPooled)
          for (const { text } of writes.flatMap(({ messages }) => messages)) ownMessages.add(text);
        return send(() =>
          changes && link.losesRaces
            ? writes.map(() => ({ kind: 'conflict', keys: [] }))
            : link.onCommit(() => engine.commit(writes), writes),
        );
      },
      subscribe: (inbox, listener) =>
        engine.subscribe(inbox, (text, version) => {
          if (!link.isPooled || ownMessages.delete(text))
            link.onMessage(() => void hop().then(() => listener(text, version)));
        }),
    };
    return new Proxy(engine, {
      get: (_, name) => members[name] ?? engine[name]?.bind?.(engine) ?? engine[name],
    });
  }
}

/** Resolves to the code of the call's error, or to `ran`. */
export function outcomeOf(call: Promise<unknown>): Promise<string> {
  return call.then(
    () => 'ran',
    (error) => error.code,
  );
}

export function times<T>(count: number, make: (index: number) => T): T[] {
  return Array.from({ length: count }, (_, index) => make(index));
}
