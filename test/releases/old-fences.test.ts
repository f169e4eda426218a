import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { fileFence } from '../../src/fences/files/index.ts';
import { s3Fence } from '../../src/fences/s3/index.ts';
import { newPath } from '../engines/sqlite/sqlite-fixture.ts';
import * as sqlite from './dumps/sqlite.ts';
import { LAYOUTS } from './layouts.ts';
import { memoryS3 } from './memory-s3.ts';
import { readSaved } from './saved.ts';

const STALE = { code: 'PAWL_STALE_TOKEN', highest: 5n };

describe.each(LAYOUTS)('a fence that %s wrote', (layout) => {
  it('U2, S7: keeps the token of a file', async () => {
    const path = newPath();
    sqlite.restore(`${path}.pawl-fence`, readSaved('file-fence', layout).facts);
    await expect(fileFence(path).write(4n, 'late')).rejects.toMatchObject(STALE);
    await fileFence(path).write(6n, 'new');
    expect([readFileSync(path, 'utf8'), await fileFence(path).highest()]).toEqual(['new', 6n]);
  });

  it('U2, S7: keeps the tokens and the content of S3 objects', async () => {
    const fence = s3Fence(memoryS3(readSaved('s3-fence', layout).facts), { bucket: 'fenced' });
    const { body, token } = await fence.read('written');
    expect([Buffer.from(body).toString(), token]).toEqual(['old', 5n]);
    expect(await fence.read('raised')).toBeUndefined();
    for (const key of ['written', 'raised']) {
      await expect(fence.write(key, 4n, 'late')).rejects.toMatchObject(STALE);
      await fence.write(key, 6n, 'new');
      expect(await fence.highest(key)).toBe(6n);
    }
  });
});
