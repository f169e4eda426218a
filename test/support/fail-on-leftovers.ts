/* Fails a test file that leaves something behind for the next file in its process. */
import { afterAll } from 'vitest';
import { watchLeftovers } from './leftovers.ts';

const findLeftovers = watchLeftovers();

// This hook is registered first, so it runs after the file's own.
afterAll(async () => {
  const leftovers = await findLeftovers();
  if (leftovers.length > 0)
    throw new Error(
      `This file leaves something behind that can affect later files. Close or restore it in onTestFinished.\n${leftovers.slice(0, 5).join('\n')}`,
    );
});
