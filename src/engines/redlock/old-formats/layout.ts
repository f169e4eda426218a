import { encodeName } from '../../../core/names.ts';
import { InvalidArgumentError } from '../../../errors/index.ts';
import type { Layout } from '../keys.ts';

/** The first layout of the keys, which the `prefix` option still selects. @throws InvalidArgumentError */
export function firstLayout(prefix: string): Layout {
  if (typeof prefix !== 'string' || !/^[\w.:-]{1,64}$/.test(prefix)) {
    throw new InvalidArgumentError('prefix', '1 to 64 letters, digits, "_", "-", "." or ":"', prefix);
  }
  return {
    lock: (name) => `${prefix}:{${encodeName(name)}}:lock`,
    counter: (name) => `${prefix}:{${encodeName(name)}}:token`,
    counters: `${prefix}:{`,
    lockOf: (counter) => (counter.endsWith('}:token') ? counter.replace(/token$/, 'lock') : undefined),
    state: `${prefix}:{}:state`,
  };
}
