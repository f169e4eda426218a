import type { Finding } from '../engine.ts';
import type { Rows } from './connection.ts';
import type { Connections } from './connections.ts';
import type { Tables } from './sql.ts';

/*
 * Only the release 811f433e reads the column `renewed_ms` of the sessions, and it never writes it. So the server must compute it.
 *
 * MariaDB's dump program, which is `mysqldump` on Debian, writes the values of a generated column, and MySQL refuses to restore
 * them. Triggers can do the same work. But they belong to an account: they fail when it is dropped, and only that account or an
 * administrator can restore them. So on MySQL, `root` replaces the generated column by triggers, and for all others `check` warns.
 */

/** `fine`: this account has nothing to do. `withoutTriggers` also stands for a table that is yet to be created. */
export type RenewedColumn = 'fine' | 'generated' | 'withoutTriggers';

const EVENTS = ['INSERT', 'UPDATE'] as const;
const IS_MYSQL = `VERSION() NOT LIKE '%MariaDB%'`;

const triggerOf = (session: string, event: string) => `${session}_on_${event.toLowerCase()}`;

const generated = (session: string) => `EXISTS (SELECT 1 FROM information_schema.columns
  WHERE table_schema = DATABASE() AND table_name = '${session}' AND column_name = 'renewed_ms' AND extra LIKE '%GENERATED%')`;

const triggers = (session: string) => `information_schema.triggers
  WHERE event_object_schema = DATABASE() AND event_object_table = '${session}'
  AND trigger_name IN (${EVENTS.map((event) => `'${triggerOf(session, event)}'`)})`;

/** The triggers whose account exists. A restore into another server keeps the name of the account. */
const working = (session: string) => `${triggers(session)}
  AND CAST(REPLACE(CONCAT('''', definer, ''''), '@', '''@''') AS BINARY) IN (SELECT CAST(grantee AS BINARY) FROM information_schema.user_privileges)`;

/** A query for {@link renewedColumnOf}. With a binary log, only `SUPER` may create triggers. */
export function renewedColumnQuery({ session }: Tables): string {
  return `SELECT ${generated(session)}, (SELECT COUNT(*) FROM ${working(session)})
    FROM DUAL WHERE ${IS_MYSQL} AND CURRENT_USER() LIKE 'root@%'
    AND EXISTS (SELECT 1 FROM information_schema.user_privileges WHERE grantee LIKE '''root''@%' AND privilege_type = 'SUPER')`;
}

export function renewedColumnOf(rows: Rows = []): RenewedColumn {
  const [isGenerated, triggers] = rows[0] ?? [];
  if (isGenerated === undefined) return 'fine';
  if (isGenerated === '1') return 'generated';
  return Number(triggers) === EVENTS.length ? 'fine' : 'withoutTriggers';
}

/** Never rejects: the store works without this, the next start tries again, and `check` reports what is left. */
export async function useTriggers(connections: Connections, { session }: Tables): Promise<void> {
  try {
    const [all = [], good = []] = await connections.run(
      [triggers, working].map((from) => `SELECT trigger_name FROM ${from(session)}`),
    );
    const statements = EVENTS.flatMap((event) => {
      const name = triggerOf(session, event);
      if (good.flat().includes(name)) return [];
      const create = `CREATE TRIGGER ${name} BEFORE ${event} ON ${session} FOR EACH ROW SET NEW.renewed_ms = NEW.due_ms - NEW.ttl_ms`;
      return all.flat().includes(name) ? [`DROP TRIGGER ${name}`, create] : [create];
    });
    // All renewals queue up behind a statement that waits for the table. The column changes last, so it is always right.
    await connections.create([...statements, `ALTER TABLE ${session} MODIFY renewed_ms BIGINT`], 1);
  } catch {}
}

/** @param run runs statements on the store. */
export async function renewedColumnFindings(
  { session }: Tables,
  run: (statements: readonly string[]) => Promise<Rows[]>,
): Promise<Finding[]> {
  const [rows = []] = await run([
    `SELECT ${IS_MYSQL} AND ${generated(session)}, EXISTS (SELECT 1 FROM ${session} WHERE NOT renewed_ms <=> due_ms - ttl_ms)`,
  ]);
  const [isGenerated, isWrong] = rows[0] ?? [];
  if (isGenerated === '1') {
    const warning = `MySQL cannot restore a dump that MariaDB's program has made, which is mysqldump on Debian. If you use it, pass --ignore-table-data=DATABASE.${session}, or run "pawl migrate" as root`;
    return [{ setting: `${session}.renewed_ms generated`, warning }];
  }
  const warning = 'processes of Pawl 0.1.0 cannot renew their leases. Run "pawl migrate" as root';
  return isWrong === '1' ? [{ setting: `${session}.renewed_ms without its triggers`, warning }] : [];
}
