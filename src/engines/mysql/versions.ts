import type { Version } from '../engine.ts';
import { FIRST_MS, LEAST_JUMP, VERSIONS_PER_MS } from '../versions.ts';
import { type Database, transaction } from './database.ts';
import { WALL_MS } from './sql.ts';

/*
 * MySQL has no sequences, and a row with a counter would make all commits wait for each other. So versions come from `UUID_SHORT`,
 * a counter in the server's memory. It begins at the second of the server's start, times 2^24.
 *
 * The row of `meta` ties a count of one server (`base_count`) to a version (`base_version`). A commit's version is `base_version`
 * plus its step, which is the distance from `base_count`. Only steps within a window are valid, so the row also says which versions
 * can be in use. After a restart or a failover, no step is valid until the base is moved.
 */

/** Steps from 1 up to this number are valid. */
export const WINDOW = 2 ** 20;
/** A longer step can be from a later start of the server. */
const SAME_START = 2 ** 23;

/** MariaDB has no `server_uuid`, and the members of a cluster may have the same `server_id`. */
const SERVER = `CRC32(CONCAT_WS(' ', @@server_id, @@hostname, @@port))`;
/** The server's next count. The highest byte of `UUID_SHORT` is a part of the server's id. */
const NEXT_COUNT = 'CAST(UUID_SHORT() & ~0 >> 8 AS SIGNED)';

/** SQL on `meta` for the step of a count. -1 if the base is from another server. */
export function stepOf(count = NEXT_COUNT): string {
  return `IF(server = ${SERVER}, ${count} - base_count, -1)`;
}

/** SQL on `meta` for a version that is at least each earlier one, and below each later one. Negative steps become huge. */
export function presentVersion(count = NEXT_COUNT): string {
  return `base_version + CAST(LEAST(CAST(${stepOf(count)} AS UNSIGNED), ${WINDOW}) AS SIGNED)`;
}

/**
 * Opens a new window, whose versions are above all earlier ones and above `least`. Commits need not wait for this: for the same
 * count, the new base never gives a lower version than the old one.
 *
 * Another server, or this one before a crash, may have opened windows that are lost. Then versions jump: see `../versions.ts`.
 *
 * @returns the last version before.
 */
export async function moveBase(database: Database, least: Version = 0n): Promise<Version> {
  const { meta } = database.tables;
  const jumped = `GREATEST(@before + ${LEAST_JUMP}, (${WALL_MS} - ${FIRST_MS}) * ${VERSIONS_PER_MS})`;
  const [rows] = await database.run([
    // If the server started again within the second of its start, it would repeat its counts.
    `DO SLEEP(UNIX_TIMESTAMP() = ${NEXT_COUNT} >> 24)`,
    ...transaction([
      `SELECT id INTO @locked FROM ${meta} FOR UPDATE`,
      `SET @count = ${NEXT_COUNT}`,
      `SELECT ${presentVersion('@count')}, ${stepOf('@count')} BETWEEN 1 AND ${SAME_START} INTO @before, @same FROM ${meta}`,
      `UPDATE ${meta} SET base_version = GREATEST(${least}, IF(@same, @before, ${jumped})), base_count = @count, server = ${SERVER}`,
    ]),
    'SELECT @before - 1',
  ]);
  return BigInt(rows?.[0]?.[0] ?? 0);
}
