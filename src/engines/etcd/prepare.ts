import { StoreUnusableError } from '../../errors/index.ts';
import { checkFormat } from '../format.ts';
import { NoStoreError } from '../no-store.ts';
import type { EtcdConnection } from './connection.ts';
import { codeOf, STATUS } from './failures.ts';
import type { Floors } from './floor.ts';
import type { Layout } from './layout.ts';
import { rangeOf, transact } from './transactions.ts';

const FORMAT = 1;

/**
 * Checks the format of Pawl's data in etcd. If there is no data yet, creates a store whose versions start at the clock.
 *
 * @throws NoStoreError if there is no store and `readOnly` is set; StoreUnusableError if the user may not read it;
 *   StoreVersionError, StoreCorruptError, EngineUnavailableError
 */
export async function prepareStore(
  connection: EtcdConnection,
  layout: Layout,
  floors: Floors,
  readOnly: boolean,
): Promise<void> {
  const { format: key } = layout;
  const where = `Pawl's data under ${key}`;
  const place = `The prefix "${key.slice(0, key.lastIndexOf('/'))}" in etcd`;
  const ranges = [key, layout.floor].map((each) => ({ range: { key: each } }));
  const response = await transact(connection, [], ranges).catch((cause) => {
    if (codeOf(cause) !== STATUS.PERMISSION_DENIED) throw cause;
    throw new StoreUnusableError(
      place,
      "permission denied. Check user and password, and this user's permissions for the prefix",
      { cause },
    );
  });
  const [format] = rangeOf(response, 0).kvs;
  if (format !== undefined) {
    checkFormat(where, format.value, FORMAT);
    floors.adopt(rangeOf(response, 1).kvs[0]);
    return;
  }
  if (readOnly) throw new NoStoreError(place);
  // The format comes last, so that no engine uses the store without its floor.
  await floors.raiseToClock().catch((error) => {
    // The store also works without its floor, and `check` reports a user who may not write it.
    if (codeOf(error) !== STATUS.PERMISSION_DENIED) throw error;
  });
  await transact(connection, [{ key, modRevision: 0 }], [{ put: { key, value: String(FORMAT) } }]);
  return prepareStore(connection, layout, floors, readOnly);
}
