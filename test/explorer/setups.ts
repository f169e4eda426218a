/** The ways in which the clients of a scenario can reach the store. */
import { PREVIOUS, type Release } from '../releases/release.ts';

/** The code of this checkout. */
const CURRENT = undefined;

interface Setup {
  /** The release that each of the servers S1, S2 and so on runs. Without servers, each client has its own node. */
  readonly servers: readonly (Release | typeof CURRENT)[];
  /** The release of the client A. All other clients run the current code. */
  readonly clientA?: Release;
}

export const SETUPS = {
  'no server': { servers: [] },
  'one server': { servers: [CURRENT] },
  'two servers': { servers: [CURRENT, CURRENT] },
  'an old client and no server': { servers: [], clientA: PREVIOUS },
  'an old client': { servers: [CURRENT], clientA: PREVIOUS },
  'an old and a new server': { servers: [PREVIOUS, CURRENT] },
} satisfies Record<string, Setup>;

export type SetupName = keyof typeof SETUPS;

export const WITH_SERVERS: SetupName[] = ['one server', 'two servers'];
export const EVERYWHERE: SetupName[] = ['no server', ...WITH_SERVERS];
/** The previous release next to this one (U3). */
export const MIXED: SetupName[] = ['an old client and no server', 'an old client', 'an old and a new server'];

const loaded = new Map<Release | typeof CURRENT, Promise<object>>();

/** The functions `open`, `connect` and `serve` of a release. */
export function pawlOf(version: Release | typeof CURRENT) {
  if (!loaded.has(version)) {
    const modules =
      version === CURRENT
        ? [import('../../src/index.ts'), import('../../src/server/index.ts')]
        : [version.load('pawl'), version.load('pawl/server')];
    const merged = Promise.all(modules).then(([client, server]) => ({ ...client, ...server }));
    loaded.set(version, merged);
  }
  return loaded.get(version);
}
