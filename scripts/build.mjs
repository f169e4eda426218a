/**
 * Builds the package: `dist` has the ES modules, and `dist-cjs` has CommonJS and the types. npm runs this file as `prepare`, on
 * the Node of the user. See docs/decisions/0002-typescript-run-as-it-is.md.
 */
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join, sep } from 'node:path';
import { build } from 'esbuild';

for (const folder of ['dist', 'dist-cjs']) rmSync(folder, { recursive: true, force: true });
execFileSync('tsc', ['-p', 'tsconfig.build.json'], { stdio: 'inherit', shell: process.platform === 'win32' });

// Only the command loads `cli`, and always as ES modules.
rmSync('dist-cjs/cli', { recursive: true });
await build({
  entryPoints: filesIn('dist', '.js').filter((path) => !path.startsWith(join('dist', 'cli', sep))),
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

// The declarations name what they need, so that a user's `lib` and `types` settings need not.
for (const path of filesIn('dist-cjs', '.d.ts')) {
  const text = readFileSync(path, 'utf8');
  const code = text.replace(/\/\*[\s\S]*?\*\//g, '');
  const needs = ['lib="es2022"', 'lib="esnext.disposable"'];
  if (/\bBuffer\b(?!['"])|\bNodeJS\.|['"]node:/.test(code)) needs.push('types="node"');
  writeFileSync(path, needs.map((need) => `/// <reference ${need} />\n`).join('') + text);
}

/** @type {(folder: string, ending: string) => string[]} */
function filesIn(folder, ending) {
  const paths = readdirSync(folder, { recursive: true, encoding: 'utf8' });
  return paths.filter((path) => path.endsWith(ending)).map((path) => join(folder, path));
}
