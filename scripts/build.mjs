/**
 * Builds the package: `dist` has the ES modules, and `dist-cjs` has CommonJS and the types. npm runs this file as `prepare`, on
 * the Node of the user. See docs/decisions/0002-typescript-run-as-it-is.md.
 */
import { execFileSync } from 'node:child_process';
import { readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { build } from 'esbuild';

for (const folder of ['dist', 'dist-cjs']) rmSync(folder, { recursive: true, force: true });
execFileSync('tsc', ['-p', 'tsconfig.build.json'], { stdio: 'inherit', shell: process.platform === 'win32' });

// Only the command loads `cli`, and always as ES modules.
rmSync('dist-cjs/cli', { recursive: true });
const modules = readdirSync('dist', { recursive: true, encoding: 'utf8' }).filter(
  (path) => path.endsWith('.js') && !/^cli[\\/]/.test(path),
);
await build({
  entryPoints: modules.map((path) => join('dist', path)),
  outbase: 'dist',
  outdir: 'dist-cjs',
  format: 'cjs',
  platform: 'node',
  target: 'node20',
  // Jest cannot run `import()` without a flag.
  supported: { 'dynamic-import': false },
  define: { 'import.meta.url': '__filename' },
  logLevel: 'warning',
});
writeFileSync('dist-cjs/package.json', '{ "type": "commonjs" }\n');
