import type { MysqlClient } from '../../adapters/mysql2.ts';
import { mysqlHandle } from '../../database/mysql.ts';
import { checkFenceOptions } from '../../errors/unknown-option.ts';
import {
  fromStored,
  type GuardReport,
  type GuardSettings,
  type GuardState,
  guardState,
  type RecordedWrites,
  unfencedWrites,
} from '../guard.ts';
import { type Inspection, missingColumns, outdatedGuardMessage, reportAndWarn } from '../guard-problems.ts';
import { DEFAULT_TABLE } from '../sql.ts';
import {
  checkClient,
  checkGuardedFence,
  columnsOfTable,
  findTable,
  ignoreMissingTable,
  select,
  triggersOf,
} from './guard-catalog.ts';
import { unfencedTable } from './guard-triggers.ts';
import { vanishedGuards } from './vanished-guards.ts';

/**
 * Lists the installed guards, and the unfenced writes that they recorded in `audit` mode. Emits a `PAWL_GUARD_LIMITED`
 * warning for each guard that a migration has dropped or that needs to be reinstalled. The database user needs the
 * `TRIGGER` privilege to see guards.
 */
export async function guardReport(
  client: MysqlClient,
  options: { readonly fenceTable?: string } = {},
): Promise<GuardReport> {
  checkFenceOptions('guard', options, { fenceTable: 'string' });
  return reportAndWarn(await inspectGuards(client, options.fenceTable));
}

export async function inspectGuards(client: MysqlClient, fenceTable = DEFAULT_TABLE): Promise<Inspection> {
  const { guards, isCarried, unsafe } = await guardsOf(client, fenceTable);
  const problems = await vanishedGuards(mysqlHandle(fenceTable, client), fenceTable);
  for (const [table, settings] of guards) {
    problems.push(...missingColumns(table, settings, await columnsOfTable(client, table)));
    if (!isCarried)
      problems.push(
        outdatedGuardMessage(table, `finds no token, because ${fenceTable} has lost its trigger`),
      );
    if (unsafe.includes(table))
      problems.push(
        outdatedGuardMessage(
          table,
          'accepts some unfenced writes, because an earlier release installed it with the sql_mode HIGH_NOT_PRECEDENCE',
        ),
      );
  }
  const records = await select(
    client,
    ['relation', 'operation', 'reason', 'role', 'SUM(count)', 'MIN(first_ms)', 'MAX(last_ms)'],
    `FROM ${unfencedTable(fenceTable)} GROUP BY relation, operation, reason, role ORDER BY SUM(count) DESC, relation, operation`,
  ).catch(ignoreMissingTable);
  const unfenced = (records ?? []).map(([relation, operation, reason, role, count, first, last]) => {
    const recorded = { relation, operation, reason, count, first_ms: Number(first), last_ms: Number(last) };
    return unfencedWrites(recorded as RecordedWrites, {
      application: undefined,
      role,
      query: undefined,
      row: undefined,
    });
  });
  return { report: { guards: [...guards].map((each) => guardState(...each)), unfenced }, problems };
}

/** The guard that a table has now. @throws FenceUsageError if there is no such table */
export async function guardOf(
  client: MysqlClient,
  table: string,
  fenceTable: string,
): Promise<GuardState | undefined> {
  const { name } = await findTable(client, table);
  const settings = (await guardsOf(client, fenceTable)).guards.get(name);
  return settings && guardState(name, settings);
}

async function guardsOf(client: MysqlClient, fenceTable: string) {
  checkGuardedFence(fenceTable);
  checkClient('guard', client);
  const triggers = (await triggersOf(client)).filter((each) => each.fenceTable === fenceTable);
  const guards = new Map<string, GuardSettings>();
  for (const { on, mode, ...mark } of triggers)
    if (mode !== undefined) guards.set(on, fromStored({ ...mark, mode }));
  const unsafe = triggers.filter(({ keepsOldTokens }) => keepsOldTokens).map(({ on }) => on);
  return { guards, isCarried: triggers.some(({ on }) => on === fenceTable), unsafe };
}
