import { setMaxListeners } from 'node:events';
import { preparingOnce } from '../../collections/caches.ts';
import { BaseEngine } from '../base-engine.ts';
import type { Engine } from '../engine.ts';
import { zookeeperGuaranteesFor } from '../guarantees.ts';
import { Commits } from './commit.ts';
import { Entries } from './entries.ts';
import { ExpiredSessions } from './expired-sessions.ts';
import { zookeeperFindings } from './findings.ts';
import { raiseFloor } from './floor.ts';
import { Folders } from './folders.ts';
import { Inboxes } from './inboxes.ts';
import { Layout } from './layout.ts';
import { MainConnection } from './main-connection.ts';
import { readZooKeeperOptions, type ZooKeeperEngineOptions } from './options.ts';
import { repairIfRestored } from './restore.ts';
import { ZooKeeperSessions } from './sessions.ts';
import { WriteCounters } from './write-counters.ts';

export { zookeeperGuarantees } from '../guarantees.ts';
export type { ZooKeeperEngineOptions } from './options.ts';
export type { Acl } from './protocol.ts';

/**
 * Creates an engine that stores locks in ZooKeeper 3.6 or newer.
 *
 * Pawl implements ZooKeeper's protocol itself, because other client libraries renew sessions automatically, even when the lock
 * holder hangs. With Pawl, a session stays alive only as long as its own client renews it.
 *
 * @throws InvalidArgumentError if an option is invalid.
 */
export function zookeeperEngine(options: ZooKeeperEngineOptions): Engine {
  const { access, clock, root, acl, minTtlMs, maxSessions, readOnly } = readZooKeeperOptions(options);
  const guarantees = zookeeperGuaranteesFor(minTtlMs);
  const closing = new AbortController();
  setMaxListeners(0, closing.signal);
  const main = new MainConnection({ ...access, closed: closing.signal }, clock);
  const layout = new Layout(root, acl);
  const counters = new WriteCounters();
  const prepare = preparingOnce(() => layout.prepare(main, readOnly));
  const commits = new Commits({ main, layout, counters, folders: new Folders(main, layout) });
  const onFloor: (floor: Commits['floor']) => void = (floor) => {
    commits.floor = floor;
  };
  main.onReconnect = async (connection, lastZxid) => {
    const highest = lastZxid + (commits.floor?.offset ?? 0n);
    commits.floor = readOnly ? undefined : await repairIfRestored(main, connection, layout, highest);
    counters.clear();
  };
  const sessions = new ZooKeeperSessions({ main, layout, maxSessions, engine: guarantees.engine });
  const expiredSessions = new ExpiredSessions(main, layout, prepare);
  const inboxes = new Inboxes(main, layout, clock, prepare);
  const engine: Engine = new BaseEngine({
    name: 'The ZooKeeper engine',
    guarantees,
    clock,
    prepare,
    entries: new Entries({ main, layout, counters, onFloor }),
    commit: (batch) => commits.commit(batch),
    sessions,
    expiredSessions,
    inboxes,
    raiseVersion: (version) => raiseFloor(main, layout, version),
    check: () => zookeeperFindings(main, engine),
    close: async () => {
      inboxes.close();
      sessions.close();
      await main.close();
      closing.abort();
    },
  });
  return engine;
}
