import { afterAll, beforeAll, describe, it } from 'vitest';
import { ask } from '../engines/mysql/mysql-fixture.ts';
import { catalogueOf, differences, inPostgres } from './catalogue.ts';
import { restore } from './saved.ts';
import { RECIPES } from './saving/recipes.ts';
import { openWith, TODAY } from './stores.ts';
import { haveStore, startStore } from './test-stores.ts';

/**
 * What the first use may change in the database of a release. Dumps, replicas and grants refer to these objects, so read U4 in
 * the promises before you add a line. `of` limits a line to some layouts.
 */
const REVIEWED = [
  // Pawl's own functions.
  { kind: 'postgres', change: /^\+ (function|procedure) pawl(_fence)?\.\w+\(.*rights , runs as its caller$/ },
  // The older upgrades of formats.
  {
    kind: 'postgres',
    of: ['4c317ed'],
    change: /^. (column|index) pawl\.(meta|session)|^\+ sequence pawl\.version:/,
  },
  { kind: 'postgres', of: ['4c317ed'], change: /^- function pawl\.(commit|finish)\(/ },
  { kind: 'sqlite', of: ['4c317ed'], change: /^. store (\w+ (wake|message)|(column|index) (meta|session))/ },
  { kind: 'sqlite', of: ['e9f8702'], change: /^\+ store column meta\.revision:/ },
];

describe.each(['sqlite', 'postgres', 'mysql', 'mariadb'])('the schema objects in %s', (kind) => {
  let server;
  beforeAll(async () => {
    if (haveStore(kind)) server = await startStore(kind);
  }, 180_000);
  afterAll(() => server?.[Symbol.asyncDispose]());

  /** Restores a saved store. In Postgres, a user of its own does that, so that a change of owner shows. */
  async function savedBy(layout) {
    const name = `of_${layout.replaceAll('.', '_')}`;
    const address = kind === 'sqlite' ? server.address + name : server.address.replace(/\w+$/, name);
    const store = { kind, address, dataFile: server.dataFile + name };
    if (kind === 'postgres') {
      await inPostgres(server.address, `CREATE USER ${name}`);
      await inPostgres(server.address, `CREATE DATABASE ${name} OWNER ${name}`);
    } else if (kind !== 'sqlite') await ask(server.address, `CREATE DATABASE ${name}`);
    await restore('everything', layout, { ...store, address: address.replace('//postgres@', `//${name}@`) });
    if (kind === 'postgres')
      await inPostgres(
        address,
        'GRANT SELECT ON ALL TABLES IN SCHEMA public, pawl, pawl_fence TO pg_monitor',
      );
    return store;
  }

  it.skipIf(!haveStore(kind)).for(RECIPES.everything.in[kind])(
    'U4: stay as %s left them, apart from reviewed changes, even on first use by an administrator',
    { timeout: 180_000 },
    async (layout, { expect }) => {
      const store = await savedBy(layout);
      const before = await catalogueOf(store);
      expect(before.join()).toMatch(/table (\w+\.)?pawl_once:/);

      const today = await openWith(TODAY, store);
      try {
        await today.pawl.withLock('new', ({ token }) => today.raise('new', token));
        await today.pawl.oncePer('report', Date.UTC(2026, 1, 1), () => {});
        expect([await today.once('order 1', () => 2), await today.once('new', () => 2)]).toEqual([
          'first',
          2,
        ]);
      } finally {
        await today.close();
      }

      const reviewed = REVIEWED.filter((each) => each.kind === kind && (each.of?.includes(layout) ?? true));
      const changes = differences(before, await catalogueOf(store));
      expect(changes.filter((line) => !reviewed.some(({ change }) => change.test(line)))).toEqual([]);
    },
  );
});
