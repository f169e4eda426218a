import type { CoverageOptions } from 'vitest/node';

/** The percentage of each layer's branches that `npm run coverage` must reach. Each is just below the measured value. */
const MIN_BRANCHES = { core: 97, node: 91, leases: 93, recipes: 90, client: 80, fences: 64 };

const thresholds = Object.fromEntries(
  Object.entries(MIN_BRANCHES).map(([layer, branches]) => [`src/${layer}/**/*.ts`, { branches }]),
);

/** Vitest's settings for `npm run coverage`. */
export const coverage: CoverageOptions = {
  include: Object.keys(thresholds),
  thresholds,
  reporter: ['text', 'html', 'json-summary'],
  reportsDirectory: 'coverage/branches',
  reportOnFailure: true,
};
