import * as fc from 'fast-check';

/**
 * The seed of every test that draws random numbers. It is fixed in `npm test`, so that a run fails only because of a change.
 * `npm run test:long` draws a new one, and prints it. Set `PAWL_SEED` to repeat that run.
 */
export const SEED = Number(process.env.PAWL_SEED ?? 1);

fc.configureGlobal({ seed: SEED });
