import type { ConditionalWrite, Engine } from '../../src/engines/engine.ts';
import { mayGrant } from '../../src/engines/redis/life.ts';
import { type Life, LossWitness } from '../../src/engines/redis/loss-witness.ts';
import { EngineUnavailableError } from '../../src/errors/index.ts';
import { type MemoryFaults, MemoryStore, type SimulatedClock } from '../../src/testing/index.ts';

/**
 * A store that loses its data as Redis does. It models the Lua of `engines/redis/life.ts`, which
 * `redis-loss.test.ts` and `redis-promotion.test.ts` in `test/engines/redis` run on real servers.
 */
export class ForgetfulStore extends MemoryStore {
  readonly #nowMs: () => number;
  readonly #empty = this.snapshot();
  /** The life in which each session was last opened or renewed. */
  readonly #seen = new Map<string, Life>();
  /** The batch in which each write was sent. */
  readonly #batches = new WeakMap<ConditionalWrite, readonly ConditionalWrite[]>();
  #life: Life = { born: '0', server: '0', run: '', longestTtlMs: 0, flushes: 0 };
  #suspendedUntilMs = 0;

  constructor(nowMs: () => number) {
    super();
    this.#nowMs = nowMs;
  }

  /** Redis rejects a whole batch before it writes any of it. */
  override commit(write: ConditionalWrite, nowMs: number) {
    const suspendedMs = Math.ceil(this.#suspendedUntilMs - this.#nowMs());
    if (suspendedMs > 0 && this.#batches.get(write).some(mayGrant))
      throw Object.assign(new EngineUnavailableError('The store is suspended.', 'definite'), { suspendedMs });
    return super.commit(write, nowMs);
  }

  override openSession(id: string, ttlMs: number, nowMs: number): boolean {
    this.#life = { ...this.#life, longestTtlMs: Math.max(this.#life.longestTtlMs, ttlMs) };
    this.#seen.set(id, this.#life);
    return super.openSession(id, ttlMs, nowMs);
  }

  override keepAlive(ids: readonly string[], nowMs: number): Set<string> {
    for (const id of ids) this.#seen.set(id, this.#life);
    return super.keepAlive(ids, nowMs);
  }

  flush(): void {
    this.#lose(this.#empty, { longestTtlMs: 0, flushes: this.#life.flushes + 1 });
    this.#suspendedUntilMs = 0;
  }

  restartEmpty(): void {
    this.#lose(this.#empty, { longestTtlMs: 0, flushes: 0, server: `${this.#nowMs()}` });
    this.#suspendedUntilMs = 0;
  }

  /** @returns restarts the server from the snapshot */
  save(): () => void {
    const [snapshot, { longestTtlMs }] = [this.snapshot(), this.#life];
    return () => {
      this.#lose(snapshot, { longestTtlMs, flushes: 0, server: `${this.#nowMs()}` });
      this.#suspendedUntilMs = this.#nowMs() + longestTtlMs;
    };
  }

  /** @returns promotes a replica that has received nothing since this call. The store keeps its birth, so no witness notices. */
  replicate(): () => void {
    const [snapshot, life] = [this.snapshot(), this.#life];
    return () => {
      this.loseWritesSince(snapshot);
      this.#life = { ...life, server: `${this.#nowMs()}`, flushes: 0 };
      this.#suspendedUntilMs = this.#nowMs() + life.longestTtlMs;
    };
  }

  /** Gives an engine the real witness, as the Redis engine does. Its calls suffer the same faults as the engine's others. */
  addWitness(engine: Engine, faults: MemoryFaults, clock: SimulatedClock): void {
    const witness = new LossWitness(clock, (forMs) =>
      faults.run('commit', clock, () => this.#suspend(forMs)),
    );
    const [openSession, keepAlive] = [engine.openSession.bind(engine), engine.keepAlive.bind(engine)];
    const commit = engine.commit.bind(engine);
    engine.commit = (batch) => {
      for (const write of batch) this.#batches.set(write, batch);
      return commit(batch);
    };
    engine.openSession = async (id, ttlMs) => {
      const isOpen = await openSession(id, ttlMs);
      await witness.see(this.#seen.get(id));
      return isOpen;
    };
    engine.keepAlive = async (ids) => {
      const alive = await keepAlive(ids);
      await witness.see(this.#seen.get(ids[0])).catch(() => {});
      return alive;
    };
  }

  #suspend(forMs: number): void {
    this.#life = { ...this.#life, longestTtlMs: Math.max(this.#life.longestTtlMs, forMs) };
    this.#suspendedUntilMs = Math.max(this.#suspendedUntilMs, Number(this.#life.born) + forMs);
  }

  #lose(snapshot: ReturnType<MemoryStore['snapshot']>, changes: Partial<Life>): void {
    this.loseWritesSince(snapshot);
    this.#life = { ...this.#life, ...changes, born: `${this.#nowMs()}` };
  }
}
