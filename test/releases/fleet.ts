import { newPath } from '../engines/sqlite/sqlite-fixture.ts';
import { PREVIOUS } from './release.ts';
import { type Code, TODAY } from './stores.ts';

/** The ways in which the clients of both releases reach one store: a title, and the servers of the new and of the old client. */
export const WAYS = [
  ['directly', undefined, undefined],
  ["through each other's servers", PREVIOUS, TODAY],
] as const;

/** Creates an SQLite store with the servers of one of the {@link WAYS}. Everything closes when the test has finished. */
export async function sharedStore([, serverOfNew, serverOfOld]: (typeof WAYS)[number], onTestFinished) {
  const path = newPath(onTestFinished);
  async function placeOf(code: Code | undefined) {
    if (code === undefined) return path;
    const engine = await (await code.load('pawl/engines/sqlite')).sqliteEngine({ path });
    const server = await (await code.load('pawl/server')).serve({ engine, port: 0, graceMs: 50, log() {} });
    onTestFinished(() => server.close().then(() => engine.close()));
    return server.url;
  }
  const places = new Map([
    [TODAY, await placeOf(serverOfNew)],
    [PREVIOUS, await placeOf(serverOfOld)],
  ]);
  async function open(code: Code, place: string, options: object) {
    const pawl = await (await code.load('pawl')).connect(place, options);
    onTestFinished(() => pawl.close());
    return pawl;
  }
  return {
    /** Connects a client of this release, in its way. */
    client: (code: Code, options = {}) => open(code, places.get(code), options),
    /** Connects a current client straight to the store. */
    operator: (options = {}) => open(TODAY, path, options),
  };
}
