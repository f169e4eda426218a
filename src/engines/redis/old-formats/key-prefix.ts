import { type RedisHandle, rejectionOf, runScript } from '../../../adapters/redis.ts';
import { StoreUnusableError } from '../../../errors/index.ts';

/*
 * With some client libraries, earlier releases ignored the client's `keyPrefix`. Such a store stays where it is, because moving
 * it would move its locks. The first process that opens a store records its location in the key `place`, under the `keyPrefix`.
 * All later ones follow it, whatever their library.
 */

const HERE = 'here';
const UNPREFIXED = 'unprefixed';

/** KEYS: 1 format; 2 place. Returns the recorded location, or `unclaimed` for an older store without one, or `empty`. */
const READ_PLACE = `return redis.call('GET', KEYS[2]) or redis.call('GET', KEYS[1]) and 'unclaimed' or 'empty'`;

/** KEYS: 1 format; 2 place. ARGV: 1 the location to record. Returns the location that was recorded first. */
const CHOOSE_PLACE = `
redis.call('SETNX', KEYS[2], ARGV[1])
return redis.call('GET', KEYS[2])`;

/**
 * Whether the store has only one possible location, so that we can skip the lookup and record it with {@link
 * CHOOSE_ONLY_PLACE}. That doesn't work on a cluster, which rejects a script with a missing key while it migrates the slot.
 */
export function hasOnePlace({ keyPrefix, isCluster }: RedisHandle): boolean {
  return keyPrefix === '' && !isCluster;
}

/** Lua for a new store. KEYS: 9 place, if the client {@link hasOnePlace}. */
export const CHOOSE_ONLY_PLACE = `if KEYS[9] then call('SETNX', KEYS[9], '${HERE}') end`;

/**
 * The text before the keys of a store: the client's `keyPrefix`, or nothing.
 *
 * @param isAbandoned whether to send no further script, because it could land behind the application's `QUIT`.
 * @throws StoreUnusableError; errors of the driver
 */
export async function keyPrefixOf(
  redis: RedisHandle,
  tag: string,
  readOnly: boolean,
  isAbandoned: () => boolean,
): Promise<string> {
  const { keyPrefix } = redis;
  const run = async (script: string, prefix: string, ...args: string[]) => {
    if (isAbandoned()) throw new Error('the engine was closed');
    const keys = [`${prefix}${tag}:format`, `${prefix}${tag}:place`];
    return runScript(redis, script, keys, args, { isAbandoned });
  };

  let place = await run(READ_PLACE, keyPrefix);
  if (place === 'unclaimed' || place === 'empty') {
    const isMisplaced =
      redis.droppedKeyPrefix && (await run(READ_PLACE, '').catch(unlessDenied)) === 'unclaimed';
    if (isMisplaced && place === 'unclaimed') throw twoStores(keyPrefix, tag);
    // Leave an earlier release's unprefixed store unclaimed, because clients with a `keyPrefix` may share it.
    if (keyPrefix === '' && place === 'unclaimed') return '';
    const choice = isMisplaced ? UNPREFIXED : HERE;
    place = readOnly ? choice : await run(CHOOSE_PLACE, keyPrefix, choice);
  }
  return place === UNPREFIXED ? '' : keyPrefix;
}

/** A database user that may not read outside its prefix has stored nothing there. */
function unlessDenied(error: unknown): void {
  if (!rejectionOf(error).startsWith('NOPERM')) throw error;
}

function twoStores(keyPrefix: string, tag: string): StoreUnusableError {
  return new StoreUnusableError(
    `The Redis client with keyPrefix "${keyPrefix}"`,
    `there are locks both under "${keyPrefix}${tag}" and under "${tag}", where earlier releases of Pawl put them with this driver. ` +
      `Stop the processes that use the wrong ones, then choose with SET ${keyPrefix}${tag}:place ${HERE} (or ${UNPREFIXED})`,
  );
}
