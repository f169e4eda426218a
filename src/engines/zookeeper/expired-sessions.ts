import type { EndedSessions } from '../expiry-claims.ts';
import type { ZooKeeperConnection } from './connection.ts';
import { dialNew } from './dial.ts';
import { errorForCode } from './failures.ts';
import type { Layout } from './layout.ts';
import { type MainConnection, resultsOfMulti } from './main-connection.ts';
import {
  ANY_VERSION,
  CODE,
  checkOperation,
  childrenOperation,
  dataOperation,
  EMPTY,
  EVENT,
  encodeMulti,
  NODE,
  OPERATION,
} from './protocol.ts';

/**
 * Session timeout of the connection that makes claims, in ms. The claims expire when that connection was not used for this time.
 */
const CLAIM_MS = 5000;
/** How long to use one connection for new claims, in ms. Then a new connection is opened. */
const CONNECTION_REUSE_MS = 2500;

/** Finds ended sessions in ZooKeeper. An engine claims such a session before it removes the session's locks. */
export class ExpiredSessions implements EndedSessions {
  readonly #main: MainConnection;
  readonly #layout: Layout;
  readonly #ready: () => Promise<void>;
  /**
   * The connection for claims. A claim is deleted when this connection's ZooKeeper session expires. Pawl does not renew that
   * session, so every claim ends after some seconds.
   */
  #claimer: Promise<ZooKeeperConnection> | undefined;
  #claimerUntilMs = 0;

  /** @param ready resolves when the ZooKeeper nodes of {@link Layout} exist. */
  constructor(main: MainConnection, layout: Layout, ready: () => Promise<void>) {
    this.#main = main;
    this.#layout = layout;
    this.#ready = ready;
  }

  watch(onEnded: (id: string) => void, onGap: () => void): () => void {
    const { sessions } = this.#layout;
    return this.#main.watch({
      path: sessions,
      onEvent: (type, path) => {
        const name = path.slice(sessions.length + 1);
        if (type === EVENT.deleted && name !== '') onEnded(this.#layout.sessionOf(name));
      },
      onActive: onGap,
    }).stop;
  }

  async unclaimed(): Promise<string[]> {
    await this.#ready();
    const paths = [this.#layout.opened, this.#layout.sessions];
    const [all, aliveOrClaimed] = (await this.#main.multiRead(paths.map(dataOperation))).results;
    if (all?.stat === undefined || aliveOrClaimed?.stat === undefined) throw errorForCode(all?.code ?? 0);
    if (all.stat.children === aliveOrClaimed.stat.children) return [];
    const [opened, alive] = (await this.#main.multiRead(paths.map(childrenOperation))).results;
    if (opened?.children === undefined || alive?.children === undefined)
      throw errorForCode(opened?.code ?? 0);
    const others = new Set(alive.children.map((name) => this.#layout.sessionOf(name)));
    return opened.children.filter((id) => !others.has(id));
  }

  async claim(ids: readonly string[]): Promise<string[]> {
    const layout = this.#layout;
    // Most of these sessions are already handled or claimed by another engine. So read first. For ZooKeeper, a read costs less
    // than a write that fails.
    const paths = ids.flatMap((id) => [layout.marker(id), layout.claim(id)]);
    const { results } = await this.#main.multiRead(paths.map(dataOperation));
    const isThere = (i: number) => results[i]?.code === CODE.ok;
    const free = ids.filter((_, i) => isThere(2 * i) && !isThere(2 * i + 1));
    if (free.length === 0) return [];
    const claimer = await this.#claimConnection();
    const claims = free.map(async (id) => {
      const operations = [
        checkOperation(layout.marker(id), ANY_VERSION),
        layout.create(layout.claim(id), EMPTY, NODE.ephemeral),
      ];
      const reply = await claimer.request(OPERATION.multi, encodeMulti(operations));
      return resultsOfMulti(reply).every((part) => part.code === CODE.ok);
    });
    const claimed = await Promise.all(claims);
    return free.filter((_, i) => claimed[i]);
  }

  async #claimConnection(): Promise<ZooKeeperConnection> {
    const nowMs = this.#main.clock.monotonicMs();
    const last = await this.#claimer?.catch(() => undefined);
    if (last?.open === true && nowMs < this.#claimerUntilMs) return last;
    last?.drop();
    this.#claimerUntilMs = nowMs + CONNECTION_REUSE_MS;
    this.#claimer = dialNew(this.#main, CLAIM_MS, CLAIM_MS / 2);
    return this.#claimer;
  }
}
