import type { CommitResult, ConditionalWrite, Version } from '../engine.ts';

/**
 * The result of the SQL function `commit`. Nothing was committed if it is `behind` (the server has changed, so versions must
 * jump ahead) or `doubtful` (these sessions may have ended).
 */
export type CommitResponse = { readonly behind: true } | { readonly doubtful: readonly string[] } | Committed;

interface Committed {
  /** The numbers of the rows whose key does not have the expected version. */
  readonly differing: readonly number[];
  /** The version of each round. */
  readonly versions: readonly string[];
}

/** The OID of the type `bytea`. */
const BYTEA = 17;

/**
 * Converts a batch of writes to the arguments of the SQL function `commit` in `functions.ts`. The arguments are the columns of
 * a table with one row for each key of each write, numbered from 1. The function does this in one transaction:
 *
 * 1. Lock all keys in order, inserting a placeholder for each missing one, and then the sessions. A read-only batch skips this.
 * 2. Give up if the server has changed or a session may have ended. The engine resolves that, and retries.
 * 3. For each round (a run of writes with no key in common), check the conditions, take a version from the sequence, and apply
 *    the writes that passed.
 * 4. Delete unused placeholders, and commit. Only a batch that has put a key waits for the disk.
 *
 * The engine sends the writes' messages afterwards. Simple writes use `fast-commit.ts` instead.
 */
export class Batch {
  readonly #writes: number[] = [];
  readonly #keys: string[] = [];
  readonly #expected: (Version | 'NULL')[] = [];
  readonly #actions: ('check' | 'put' | 'delete')[] = [];
  readonly #values: string[] = [];
  readonly #alive = new Set<string>();
  /** The number of the last row of each round. Writes of one round have no key in common, so Postgres runs them together. */
  readonly #rounds: number[] = [];
  readonly #roundOfWrite: number[] = [];
  /** The index of the last row of each key. */
  readonly #lastRows = new Map<string, number>();

  constructor(writes: readonly ConditionalWrite[]) {
    for (const { conditions, puts, deletes, alive } of writes) {
      const first = this.#keys.length;
      for (const { key, version } of conditions) this.#addRow(key, version ?? 0n, first);
      for (const { key, value } of puts) this.#change(key, 'put', value, first);
      for (const key of deletes) this.#change(key, 'delete', '', first);
      for (const session of alive) this.#alive.add(session);
      this.#roundOfWrite.push(this.#rounds.length);
    }
    this.#rounds.push(this.#keys.length);
  }

  get values(): unknown[] {
    return [
      `{${this.#rounds}}`,
      [...this.#alive],
      `{${this.#writes}}`,
      byteaArray(this.#keys),
      `{${this.#expected}}`,
      `{${this.#actions}}`,
      byteaArray(this.#values),
    ];
  }

  /** The result of each write, in the order of the batch. */
  results({ differing, versions }: Committed): CommitResult[] {
    const conflicts = Map.groupBy(differing, (row) => this.#writes[row - 1]);
    return this.#roundOfWrite.map((round, write) => {
      const keys = conflicts.get(write)?.map((row) => this.#keys[row - 1] ?? '');
      if (keys !== undefined) return { kind: 'conflict', keys };
      return { kind: 'committed', version: BigInt(versions[round] ?? 0) };
    });
  }

  /** @param first the index of the first row of this write. */
  #change(key: string, action: 'put' | 'delete', value: string, first: number): void {
    const last = this.#lastRows.get(key) ?? -1;
    const row = last >= first ? last : this.#addRow(key, 'NULL', first);
    this.#actions[row] = action;
    this.#values[row] = value;
  }

  /** If an earlier write of this round has the same key, this write begins a new round. @returns the index of the new row. */
  #addRow(key: string, expected: Version | 'NULL', first: number): number {
    const last = this.#lastRows.get(key) ?? -1;
    if (last >= (this.#rounds.at(-1) ?? 0) && last < first) this.#rounds.push(first);
    const row = this.#keys.push(key) - 1;
    this.#lastRows.set(key, row);
    this.#writes.push(this.#roundOfWrite.length);
    this.#expected.push(expected);
    this.#actions.push('check');
    this.#values.push('');
    return row;
  }
}

/**
 * Writes strings in Postgres' binary format of `bytea[]`. The driver would send hexadecimal text, which is slower on both
 * sides.
 */
export function byteaArray(texts: readonly string[]): Buffer {
  // The number of dimensions, whether there is a NULL, the type, the length, and the number of the first element.
  const header = [1, 0, BYTEA, texts.length, 1];
  const bytes = Buffer.allocUnsafe(
    texts.reduce((sum, text) => sum + 4 + Buffer.byteLength(text), 4 * header.length),
  );
  let at = 0;
  for (const number of header) at = bytes.writeInt32BE(number, at);
  for (const text of texts) {
    const length = bytes.write(text, at + 4);
    at = bytes.writeInt32BE(length, at) + length;
  }
  return bytes;
}
