import { join } from 'node:path';
import { buildSync } from 'esbuild';
import { expect, it } from 'vitest';

function bundleSize(contents: string): number {
  const stdin = { contents, resolveDir: join(import.meta.dirname, '../../src/once') };
  const { outputFiles } = buildSync({
    stdin,
    bundle: true,
    minify: true,
    write: false,
    format: 'esm',
    platform: 'node',
  });
  return outputFiles[0].text.length;
}

it("U1: onceStore adds nothing to a bundle that doesn't import it", () => {
  const unreachable = bundleSize(
    "export { once } from './once.ts'; export { postgresOnceStore } from './postgres/store.ts'",
  );
  // The minifier may choose other names.
  expect(bundleSize("export { once, postgresOnceStore } from './index.ts'")).toBeLessThan(unreachable + 200);
});
