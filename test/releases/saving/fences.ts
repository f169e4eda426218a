import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as sqlite from '../dumps/sqlite.ts';
import { memoryS3 } from '../memory-s3.ts';
import { engineOf } from '../stores.ts';
import { clientOf } from './clients.ts';

/** A fence without guards, which has accepted the token 5 for `é?`. */
export async function fence(release, store) {
  const name = engineOf(store.kind);
  const fence = (await release.load(`pawl/fences/${name}`))[`${name}Fence`]();
  await fence.transaction(clientOf(store), 'é?', 5n, () => {});
}

/** The state of a file that was written with the token 5. */
export async function file(release) {
  const folder = mkdtempSync(join(tmpdir(), 'pawl-saved-'));
  await (await release.load('pawl/fences/files')).fileFence(join(folder, 'report')).write(5n, 'old');
  const state = sqlite.dump(join(folder, 'report.pawl-fence'));
  rmSync(folder, { recursive: true });
  return state;
}

/** The objects `written` and `raised`, both with the token 5. The second has no content yet. */
export async function s3(release) {
  const objects = {};
  const fence = (await release.load('pawl/fences/s3')).s3Fence(memoryS3(objects), { bucket: 'fenced' });
  await fence.write('written', 5n, 'old');
  await fence.raise('raised', 5n);
  return objects;
}

/** The result 1 for `order 7`, from the run `slow`. */
export async function once(release, store) {
  const records = (await release.load('pawl/fences/once'))[`${engineOf(store.kind)}OnceStore`](
    clientOf(store),
  );
  await records.begin('order 7', 'slow', { runMs: 60_000, takeOver: false });
  await records.finish('order 7', '1', undefined);
}

/** The table of {@link once}, after 0.2.0 has moved it behind a view. */
export async function movedOnce(release, store, releaseOf) {
  await once(releaseOf('811f433'), store);
  await (await release.load('pawl/fences/once')).postgresOnceStore(clientOf(store)).unfinished();
}
