import { fileURLToPath } from 'node:url';
import { defineConfig } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import { coverage } from './test/support/coverage.ts';

const TESTS = ['packages/*/test/**/*.test.ts', 'test/**/*.test.ts'];
const LONG = ['packages/*/test/**/*.long.test.ts', 'test/**/*.long.test.ts'];
const UPGRADE = ['test/releases/*.test.ts'];
const LIBRARIES = ['test/libraries/*.test.ts', 'test/fences/*/*.libraries.test.ts'];
const MINIFIED = ['test/libraries/*.minified.test.ts'];
/** The files that run the fence's suite for each library. */
const CELLS = ['test/libraries/{postgres,mysql,sqlite,mongodb,redis}.test.ts'];
const EXAMPLES = ['test/examples/*.test.ts'];
const GUIDES = ['test/guides/*.test.ts'];
const OPENINGS = ['test/libraries/openings/*.test.ts'];
const PINNED = ['test/server-versions/pinned.test.ts'];
const INSTALLED = ['**/node_modules/**'];

const WITH_LIBRARIES = {
  globalSetup: 'test/libraries/install.ts',
  maxConcurrency: 16,
  // Many tests share each process and each core, so a test that takes seconds alone can take minutes in a full run.
  testTimeout: 600_000,
};

/**
 * For projects whose hooks install packages and delete them again. Deleting one application's `node_modules` can take more than
 * a minute while other test files keep the disk busy.
 */
const WITH_INSTALLS = { hookTimeout: 600_000 };

/** Small files that take long. */
const SLOW =
  /\/(docs|python|simulation|explorer|over-a-server|zookeeper|sqlite-conformance|finished-calls|cli\/[\w-]+)\.test\.ts$/;

/** In a fresh clone, Vitest starts the largest files first. Then a small, slow file would run alone at the end. */
class SlowFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const rank = ({ moduleId }: TestSpecification) => (SLOW.test(moduleId) ? 0 : 1);
    return (await super.sort(files)).toSorted((one, other) => rank(one) - rank(other));
  }
}

/** A custom sequencer replaces the one that shuffles, so Vitest would silently ignore `--sequence.shuffle.files`. */
const SHUFFLES = process.argv.some((argument) => argument.startsWith('--sequence.shuffle'));

export default defineConfig({
  test: {
    // Many tests cause outages and lost leases, which a client without `log` prints.
    onConsoleLog: (text) => !text.startsWith('pawl: '),
    // `npm test` runs the project "short", and `npm run test:NAME` each of the others.
    projects: [
      // The short tests connect only to this machine. So their processes need not load its additional certificates.
      {
        test: {
          name: 'short',
          include: TESTS,
          exclude: [...LONG, ...UPGRADE, ...LIBRARIES, ...EXAMPLES, ...PINNED, ...INSTALLED],
          env: { NODE_EXTRA_CA_CERTS: '' },
          setupFiles: ['test/support/fail-on-warning.ts', 'test/support/fail-on-leftovers.ts'],
        },
      },
      // Most of these tests wait until a session ends.
      { test: { name: 'upgrade', include: UPGRADE, maxConcurrency: 8 } },
      { test: { name: 'libraries', include: LIBRARIES, exclude: [...LONG, ...MINIFIED], ...WITH_LIBRARIES } },
      {
        test: {
          name: 'minified',
          include: [...CELLS, ...MINIFIED],
          setupFiles: ['test/libraries/minify.ts'],
          ...WITH_LIBRARIES,
        },
      },
      {
        test: {
          name: 'examples',
          include: EXAMPLES,
          globalSetup: 'test/examples/pack.ts',
          testTimeout: 300_000,
          ...WITH_INSTALLS,
        },
      },
      // The cells of this table mostly wait, but each starts several processes, so more than eight at once overload two cores.
      { test: { name: 'guides', include: GUIDES, maxConcurrency: 8 } },
      // This table keeps two cores busy by itself, so it doesn't run next to the other long tests.
      { test: { name: 'openings', include: OPENINGS, ...WITH_INSTALLS } },
      {
        test: {
          name: 'long',
          include: LONG,
          exclude: [...GUIDES, ...OPENINGS, ...INSTALLED],
          ...WITH_INSTALLS,
        },
      },
      // `npm run test:servers` runs this next to files of the other projects. Without a pinned build, it has nothing to check.
      { test: { name: 'pinned', include: process.env.PINNED_SERVER_BUILD ? PINNED : [] } },
    ],
    globalSetup: 'test/support/global-setup.ts',
    setupFiles: 'test/support/seed.ts',
    pool: 'forks',
    // Node loads the files itself, as it does for users. This is faster than Vite's loader, but `vi.mock` does not work.
    experimental: { viteModuleRunner: false, nodeLoader: false },
    // With this condition, tests import the sources of the package `pawl`, not the built files.
    execArgv: ['--conditions=pawl-source'],
    // Test files share the process of their worker. A new process for each file would make the run much slower.
    isolate: false,
    // Tests wait for much of their time, for servers or until a session ends. So several can run at once.
    maxWorkers: 6,
    sequence: SHUFFLES ? {} : { sequencer: SlowFirst },
    // The tests start hundreds of processes from the sources. This cache keeps the compiled code for all of them.
    env: { NODE_COMPILE_CACHE: fileURLToPath(new URL('node_modules/.cache/compile', import.meta.url)) },
    // Much longer than a test needs, in ms, because the machine may be busy.
    testTimeout: 60_000,
    hookTimeout: 60_000,
    // A worker writes its compiled modules to the cache above before it stops, which takes seconds in a fresh clone on a busy
    // machine. After the default of 10 seconds, Vitest would report "Timeout terminating forks worker".
    teardownTimeout: 60_000,
    expect: { poll: { timeout: 30_000 } },
    coverage,
  },
});
