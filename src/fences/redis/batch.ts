import {
  type RedisArgument,
  type RedisCommand,
  type RedisHandle,
  rejectionOf,
  toWire,
} from '../../adapters/redis.ts';
import { describeArgument } from '../../errors/describe.ts';
import { FenceUsageError } from '../../errors/fence-errors.ts';

/** The maximum length of a command: its name and its arguments. The stack of Lua has no room for more. */
const MAX_PARTS = 7000;

/** @throws FenceUsageError unless `batch` is a list of commands */
export function checkBatch(resource: string, batch: readonly RedisCommand[]): void {
  const isArgument = (value: unknown) =>
    typeof value === 'string' || typeof value === 'number' || value instanceof Uint8Array;
  const fits = (command: unknown) =>
    Array.isArray(command) &&
    command.length > 0 &&
    command.length <= MAX_PARTS &&
    typeof command[0] === 'string' &&
    command.every(isArgument);
  if (Array.isArray(batch) && batch.every(fits)) return;
  const wrong = Array.isArray(batch) ? batch.find((command) => !fits(command)) : undefined;
  const index = Array.isArray(wrong) ? wrong.findIndex((part) => !isArgument(part)) : -1;
  if (index > 0)
    throw new FenceUsageError(
      resource,
      `Argument ${index} of the Redis command ${describeArgument(wrong[0])} must be a string, a number or bytes, but was ${describeArgument(wrong[index])}. ` +
        'Nothing was written. Convert it first, for example with String or JSON.stringify.',
    );
  throw new FenceUsageError(
    resource,
    "A fenced Redis write must be a list of commands, such as [['SET', key, value]]. " +
      'In a transaction, return that list from your callback, or [] if there is nothing to write. ' +
      `Each command is its name followed by strings, numbers or bytes, at most ${MAX_PARTS} in all.`,
  );
}

/** Where a command has its keys. A negative `last` counts from the end. */
interface KeyRange {
  readonly first: number;
  readonly last: number;
  readonly step: number;
}

/** Finds the keys in the user's commands. It asks Redis, which also knows the commands of its modules. */
export class BatchKeys {
  readonly #redis: RedisHandle;
  /**
   * Caches the key positions by command name. `varies` means that they depend on the arguments, as in `ZUNIONSTORE` or `XGROUP
   * CREATE`.
   */
  readonly #ranges = new Map<string, KeyRange | 'varies'>();

  constructor(redis: RedisHandle) {
    this.#redis = redis;
  }

  /**
   * Adds the client's `keyPrefix` to each key. A key that already starts with it is left alone, so that users can also
   * pass full keys.
   *
   * @returns the commands, and the keys to declare in a cluster
   * @throws FenceUsageError; the driver's errors
   */
  async resolve(
    resource: string,
    batch: readonly RedisCommand[],
  ): Promise<{ commands: readonly (readonly RedisArgument[])[]; keys: RedisArgument[] }> {
    const { keyPrefix, isCluster } = this.#redis;
    if (keyPrefix === '' && !isCluster) return { commands: batch, keys: [] };
    const prefix = Buffer.from(keyPrefix);
    const commands = [];
    const keys = [];
    const prefixedKeys = new Map<string, Buffer>();
    for (const command of batch) {
      const parts = [...command];
      for (const at of await this.#positions(resource, command)) {
        const written = Buffer.from(toWire(command[at] ?? ''));
        const isPrefixed = prefix.equals(written.subarray(0, prefix.length));
        if (isPrefixed && keyPrefix !== '') prefixedKeys.set(written.toString('latin1'), written);
        parts[at] = isPrefixed ? written : Buffer.concat([prefix, written]);
        keys.push(parts[at]);
      }
      commands.push(parts);
    }
    await Promise.all([...prefixedKeys.values()].map((key) => this.#checkUnambiguous(resource, key)));
    return { commands, keys };
  }

  async #checkUnambiguous(resource: string, written: Buffer): Promise<void> {
    const { keyPrefix } = this.#redis;
    const key = Buffer.concat([Buffer.from(keyPrefix), written]);
    if (Number(await this.#redis.send(['EXISTS', key], { key })) === 0) return;
    throw new FenceUsageError(
      resource,
      `The key "${written}" already starts with the keyPrefix "${keyPrefix}", so the fence would not add the prefix again. ` +
        `But your client does add it, and the key "${key}" exists. Nothing was written. To write to that key, use "${key}" in the command.`,
    );
  }

  async #positions(resource: string, command: RedisCommand): Promise<number[]> {
    try {
      const name = command[0].toLowerCase();
      const range = this.#ranges.get(name) ?? (await this.#queryRange(name));
      if (range === 'varies') return await this.#queryPositions(command);
      const last = Math.min(range.last < 0 ? command.length + range.last : range.last, command.length - 1);
      const positions = [];
      for (let at = range.first; at <= last; at += range.step) positions.push(at);
      return positions;
    } catch (cause) {
      if (!/^(NOPERM|ERR unknown command)/.test(rejectionOf(cause))) throw cause;
      throw new FenceUsageError(
        resource,
        `With a keyPrefix or a cluster, the fence asks Redis for the keys of ${command[0]}, but Redis said: ${rejectionOf(cause)}. ` +
          'Nothing was written. Allow this Redis user to run COMMAND.',
        { cause },
      );
    }
  }

  async #queryRange(name: string): Promise<KeyRange | 'varies'> {
    const [info] = (await this.#redis.send(['COMMAND', 'INFO', name])) as (unknown[] | null)[];
    // Redis does not know the command, and says so when the batch runs.
    if (!info) return 'varies';
    const [, , flags, first, last, step] = info;
    const isFixed = Number(first) > 0 && ![...(flags as Iterable<unknown>)].includes('movablekeys');
    const range = isFixed ? { first: Number(first), last: Number(last), step: Number(step) } : 'varies';
    this.#ranges.set(name, range);
    return range;
  }

  /**
   * `COMMAND GETKEYS` returns the keys, but not their positions. If a value happens to equal a key, we replace each candidate
   * with a marker, and see whether Redis reports that as a key.
   */
  async #queryPositions(command: RedisCommand): Promise<number[]> {
    const keys = await this.#keysOf(command);
    const names = new Set(keys);
    const candidates = [...command.keys()].filter(
      (at) => at > 0 && names.has(String(toWire(command[at] ?? ''))),
    );
    if (candidates.length === keys.length) return candidates;
    const marked = await Promise.all(candidates.map((at) => this.#keysOf(command.with(at, MARK))));
    return candidates.filter((_, i) => marked[i]?.includes(MARK));
  }

  async #keysOf(command: readonly RedisArgument[]): Promise<string[]> {
    try {
      return (await this.#redis.send(['COMMAND', 'GETKEYS', ...command])) as string[];
    } catch (error) {
      // The command has no keys, or is invalid and fails when the batch runs.
      if (/^ERR (Invalid|The command has no key)/i.test(rejectionOf(error))) return [];
      throw error;
    }
  }
}

const MARK = '\0pawl';
