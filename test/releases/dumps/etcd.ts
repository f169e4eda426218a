import { type Edit, LIVE_TTL_MS } from './dump.ts';

async function call(endpoint: string, path: string, body: object) {
  const response = await fetch(`${endpoint}/v3/${path}`, { method: 'POST', body: JSON.stringify(body) });
  if (!response.ok) throw new Error(`etcd rejected ${path}: ${await response.text()}`);
  return response.json();
}

/** The keys with their revisions, and the TTLs of their leases. */
export async function dump(endpoint: string) {
  const { header, kvs } = await call(endpoint, 'kv/range', { key: btoa('\0'), range_end: btoa('\0') });
  const keys = kvs.map(({ key, value = '', lease, mod_revision }) => ({
    ...{ key: atob(key), value: atob(value), lease },
    revision: Number(mod_revision),
  }));
  const leases = {};
  for (const { lease } of keys)
    if (lease) leases[lease] = (await call(endpoint, 'lease/timetolive', { ID: lease })).grantedTTL;
  return { keys, leases, lastRevision: Number(header.revision) };
}

/** Tokens come from revisions, so this writes each key at its original revision. That needs a new server. */
export async function restore(endpoint: string, { keys, leases, lastRevision }, edit: Edit): Promise<void> {
  const live = Object.keys(leases).filter((id) => leases[id] * 1000 >= LIVE_TTL_MS);
  await Promise.all(live.map((ID) => call(endpoint, 'lease/grant', { ID, TTL: leases[ID] })));
  for (let revision = 2; revision <= lastRevision; revision += 1) {
    const puts = keys
      .filter((each) => each.revision === revision && (!each.lease || live.includes(each.lease)))
      .map(({ key, value, lease }) => ({ key: btoa(edit(key)), value: btoa(value), lease }));
    const success = [...puts, { key: btoa('filler') }].map((put) => ({ request_put: put }));
    const { header } = await call(endpoint, 'kv/txn', { success });
    if (Number(header.revision) !== revision) throw new Error('Something else has written to this etcd.');
  }
}
