import { ClosedError } from '../../errors/index.ts';
import type {
  CommitResult,
  ConditionalWrite,
  Engine,
  Entry,
  Finding,
  ReadQuery,
  ReadResult,
  Version,
} from '../engine.ts';
import { sqliteGuarantees } from '../guarantees.ts';
import type { InboxListener } from '../inboxes.ts';
import type { SetupChecks } from '../setup-checks.ts';
import { FileChangedError } from './failures.ts';

/** The engine of one open file. */
export type FileEngine = Engine & Required<Pick<SetupChecks, 'timesLeft' | 'check' | 'storeId'>>;

interface Registration {
  readonly start: (engine: Engine) => () => void;
  stop: () => void;
}

/** Follows the path of a database. If its file was deleted, replaced or emptied, opens it again and repeats the call. */
export class ReopeningEngine implements Engine {
  readonly guarantees = sqliteGuarantees;
  readonly #open: () => Promise<FileEngine>;
  readonly #registrations = new Set<Registration>();
  #engine: FileEngine;
  #reopening: Promise<void> | undefined;
  #isClosed = false;

  constructor(engine: FileEngine, open: () => Promise<FileEngine>) {
    this.#engine = engine;
    this.#open = open;
  }

  read(query: ReadQuery): Promise<ReadResult> {
    return this.#call((engine) => engine.read(query));
  }

  list(prefix: string, limit: number, after?: string): Promise<readonly Entry[]> {
    return this.#call((engine) => engine.list(prefix, limit, after));
  }

  commit(batch: readonly ConditionalWrite[]): Promise<readonly CommitResult[]> {
    return this.#call((engine) => engine.commit(batch));
  }

  openSession(id: string, ttlMs: number): Promise<boolean> {
    return this.#call((engine) => engine.openSession(id, ttlMs));
  }

  keepAlive(ids: readonly string[]): Promise<ReadonlySet<string>> {
    return this.#call((engine) => engine.keepAlive(ids));
  }

  timesLeft(ids: readonly string[]): Promise<ReadonlyMap<string, number>> {
    return this.#call((engine) => engine.timesLeft(ids));
  }

  endSession(id: string): Promise<void> {
    return this.#call((engine) => engine.endSession(id));
  }

  watchEndings(
    listener: (ids: readonly string[]) => unknown,
    options?: { readonly lazy: boolean },
  ): () => void {
    return this.#register((engine) => engine.watchEndings(listener, options));
  }

  forgetSessions(ids: readonly string[], unless?: string): Promise<void> {
    return this.#call((engine) => engine.forgetSessions(ids, unless));
  }

  subscribe(inbox: string, listener: InboxListener): () => void {
    return this.#register((engine) => engine.subscribe(inbox, listener));
  }

  raiseVersion(version: Version): Promise<Version> {
    return this.#call((engine) => engine.raiseVersion(version));
  }

  check(): Promise<readonly Finding[]> {
    return this.#call((engine) => engine.check());
  }

  storeId(): string | undefined {
    return this.#engine.storeId();
  }

  close(): Promise<void> {
    this.#isClosed = true;
    return this.#engine.close();
  }

  #call<T>(call: (engine: FileEngine) => Promise<T>): Promise<T> {
    const engine = this.#engine;
    return call(engine).catch(async (error) => {
      const isOutdated = engine !== this.#engine;
      if (!(error instanceof FileChangedError || (isOutdated && error instanceof ClosedError))) throw error;
      if (!isOutdated) {
        this.#reopening ??= this.#reopen().finally(() => {
          this.#reopening = undefined;
        });
        await this.#reopening;
      }
      return call(this.#engine);
    });
  }

  async #reopen(): Promise<void> {
    const [old, engine] = [this.#engine, await this.#open()];
    this.#engine = engine;
    if (this.#isClosed) return engine.close();
    for (const each of this.#registrations) each.stop = each.start(engine);
    await old.close();
  }

  #register(start: Registration['start']): () => void {
    const registration = { start, stop: start(this.#engine) };
    this.#registrations.add(registration);
    return () => {
      this.#registrations.delete(registration);
      registration.stop();
    };
  }
}
