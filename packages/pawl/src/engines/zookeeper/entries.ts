import type { Entry, ReadQuery, ReadResult } from '../engine.ts';
import { remember } from './caches.ts';
import { unavailable } from './failures.ts';
import { Floor } from './floor.ts';
import { pathOfKey } from './keys.ts';
import { counterOf, type Layout } from './layout.ts';
import type { MainConnection } from './main-connection.ts';
import { View, Wanted } from './view.ts';
import { Walk } from './walk.ts';
import type { WriteCounters } from './write-counters.ts';

/**
 * The maximum number of attempts to read a snapshot. Another attempt is necessary if a read shows that it needs more ZooKeeper
 * nodes.
 */
const ROUNDS = 50;
/**
 * How many entries to read in addition to the limit of a range. They are needed if the first entries are deleted before the next
 * read.
 */
const SPARE = 8;
/** The maximum number of ranges for which the needed ZooKeeper nodes are remembered. */
const REMEMBERED = 512;
/** The maximum number of ZooKeeper nodes in one request, if no snapshot is needed. */
const PAGE = 1000;

export interface EntriesOptions {
  readonly main: MainConnection;
  readonly layout: Layout;
  readonly counters: WriteCounters;
  readonly onFloor: (floor: Floor) => void;
}

/** Reads the entries that Pawl has stored in ZooKeeper. */
export class Entries {
  readonly #options: EntriesOptions;
  /**
   * For each prefix, the ZooKeeper nodes that the last read of this range needed. The next read probably needs the same nodes.
   */
  readonly #ranges = new Map<string, Wanted>();

  constructor(options: EntriesOptions) {
    this.#options = options;
  }

  /**
   * Reads a snapshot. In ZooKeeper, only the answers to one request are a snapshot. But the names of the needed nodes are known
   * only after their folders were read. So this method adds the missing nodes and repeats the whole request, until it has
   * everything.
   */
  async read(query: ReadQuery): Promise<ReadResult> {
    const { layout } = this.#options;
    const wanted = new Wanted();
    const places = query.keys.map((key) => ({
      key,
      path: pathOfKey(layout.keys, key),
      counter: counterOf(key),
    }));
    for (const { path, counter } of places) {
      wanted.data(path);
      wanted.data(layout.counter(counter));
    }
    for (const { prefix } of query.ranges) {
      const last = this.#ranges.get(prefix);
      if (last !== undefined) wanted.add(last);
    }
    for (let round = 0; round < ROUNDS; round += 1) {
      const view = new View();
      await this.#look(wanted, view);
      const walks = query.ranges.map((range) => new Walk(layout.keys, view, range, SPARE));
      const missing = walks.filter((walk) => walk.missing.size > 0);
      for (const walk of missing) wanted.add(walk.missing);
      if (missing.length > 0) continue;
      for (const [i, walk] of walks.entries())
        remember(this.#ranges, query.ranges[i]?.prefix ?? '', walk.used, REMEMBERED);
      const entries = new Map<string, Entry>();
      for (const { key, path, counter } of places) {
        const entry = view.entry(path, key);
        if (entry != null) entries.set(key, entry);
        const dataVersion = view.dataVersion(layout.counter(counter));
        if (dataVersion != null)
          this.#options.counters.learn(counter, dataVersion, key, entry?.version ?? null);
      }
      return { entries, ranges: walks.map((walk) => walk.entries) };
    }
    throw unavailable('the data changed too often while it was read', 'definite');
  }

  /** Reads the entries of a range. They can be from different snapshots. */
  async list(prefix: string, limit: number, after?: string): Promise<readonly Entry[]> {
    const range = { prefix, limit, after };
    const view = new View();
    for (;;) {
      const { entries, missing } = new Walk(this.#options.layout.keys, view, range, 0);
      if (missing.size === 0) return entries;
      while (missing.size > 0) await this.#look(missing.take(PAGE), view);
    }
  }

  async #look(wanted: Wanted, view: View): Promise<void> {
    const { main, layout, onFloor } = this.#options;
    const all = new Wanted();
    all.data(layout.floor);
    all.add(wanted);
    const answers = all.answers((await main.multiRead(all.operations())).results);
    const floor = new Floor(layout, answers.get(`d${layout.floor}`));
    onFloor(floor);
    view.add(answers, floor);
  }
}
