import type { Engine } from '../../engines/engine.ts';
import { holdersOf } from '../../node/inspection.ts';
import { labelOf } from '../../node/session-ids.ts';

/** The request id of a two-call acquire. A server of e9f8702 finds the grant of an earlier copy by it. */
export function requestIdOf(uuid: string): string {
  return `fixed:${uuid}`;
}

/** The session in which a server of e9f8702 has granted a copy of this two-call acquire, if one has. */
export async function legacySessionOf(
  engine: Engine,
  name: string,
  request: string,
): Promise<string | undefined> {
  const holders = await holdersOf(engine, name);
  const isLegacy = (session: string) => Object.values(labelOf(session)).every((part) => part === undefined);
  return holders.find((holder) => holder.request === request && !holder.lost && isLegacy(holder.session))
    ?.session;
}
