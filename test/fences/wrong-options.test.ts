import { expect, it } from 'vitest';
import { CALLS } from '../types/wrong-fence-options.ts';

it.each(CALLS)('a wrong name for %s is refused, with the right one', async (right, call) => {
  await expect((async () => call())()).rejects.toMatchObject({
    code: 'PAWL_FENCE_USAGE',
    message: expect.stringContaining(`did you mean ${right}?`),
  });
});
