/** The table of servers in `compatibility.md`. */

import { BUILDS, DEFAULT_VERSIONS } from '../../test/server-versions/versions.ts';
import { table } from './markdown.ts';

interface Row {
  readonly server: string;
  readonly oldest?: string;
  /** For a database that the tests don't install as a server. */
  readonly tested?: string;
  readonly avoid?: string;
}

const ROWS: readonly Row[] = [
  { server: 'Postgres', oldest: '12' },
  {
    server: 'PgBouncer',
    avoid: '1.18 and 1.19.0, which [can exit](../databases/hosted.md) while canceling a statement',
  },
  { server: 'MySQL', oldest: '8.0' },
  { server: 'MariaDB', oldest: '10.6' },
  { server: 'MongoDB', oldest: '5.0' },
  { server: 'Redis', oldest: '6.2' },
  { server: 'Valkey', oldest: '7.2' },
  {
    server: 'etcd',
    oldest: '3.4',
    avoid:
      'Clusters of 3.4 before 3.4.31 or 3.5 before 3.5.13, and single members before 3.4.21 or 3.5.5, which can give a lock [two holders](../databases/etcd.md#limits)',
  },
  { server: 'ZooKeeper', oldest: '3.6' },
  {
    server: 'SQLite',
    tested: 'As bundled with Node and `better-sqlite3`',
    avoid:
      'Before 3.51.3, except 3.44.6 and 3.50.7. Concurrent writers can, in rare cases, [corrupt the database](https://sqlite.org/wal.html#walresetbug)',
  },
];

export function serverVersions(): string {
  const all = [
    ...Object.entries(DEFAULT_VERSIONS).map(([server, version]) => ({ server, version })),
    ...BUILDS,
  ];
  const { compare } = new Intl.Collator('en', { numeric: true });
  const rows = ROWS.map(({ server, oldest = '', tested, avoid = '' }) => {
    const versions = new Set(all.filter((each) => each.server === server).map(({ version }) => version));
    return [server, oldest, tested ?? [...versions].sort(compare).join(', '), avoid];
  });
  return table(['Server', 'Oldest supported', 'Tested', 'Avoid'], rows);
}
