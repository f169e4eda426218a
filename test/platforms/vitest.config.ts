import { defineConfig } from 'vitest/config';

/** Runs the short test for macOS and Windows alone, without the servers that the other tests need. */
export default defineConfig({
  test: {
    include: ['test/platforms/any-platform.long.test.ts'],
    experimental: { viteModuleRunner: false, nodeLoader: false },
    execArgv: ['--conditions=pawl-source'],
  },
});
