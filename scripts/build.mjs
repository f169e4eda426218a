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

// `pawl run` starts from one file, because loading its modules takes longer than its work. The other commands stay out.
await build({
  entryPoints: ['dist/cli/main.js'],
  outfile: 'dist/cli/run.cjs',
  bundle: true,
  packages: 'external',
  format: 'cjs',
  platform: 'node',
  target: 'node20',
  minifyWhitespace: true,
  lineLimit: 200,
  define: { 'import.meta.url': '__filename' },
  plugins: [
    { name: 'only-run', setup: (bundler) => bundler.onResolve({ filter: /^\./ }, leaveOutOtherCommands) },
  ],
  logLevel: 'warning',
});

// The declarations name what they need, so that a user's `lib` and `types` settings need not.
for (const path of filesIn('dist-cjs', '.d.ts')) {
  const text = readFileSync(path, 'utf8');
  const code = text.replace(/\/\*[\s\S]*?\*\//g, '');
  const needs = ['lib="es2022"', 'lib="esnext.disposable"'];
  if (/\bBuffer\b(?!['"])|\bNodeJS\.|['"]node:/.test(code)) needs.push('types="node"');
  writeFileSync(path, needs.map((need) => `/// <reference ${need} />\n`).join('') + text);
}

/** @type {(found: import('esbuild').OnResolveArgs) => import('esbuild').OnResolveResult | undefined} */
function leaveOutOtherCommands({ kind, importer, path }) {
  const isCommand = kind === 'dynamic-import' && importer.endsWith(join('cli', 'main.js'));
  return isCommand && path !== './run.js' ? { path, external: true } : undefined;
}

/** @type {(folder: string, ending: string) => string[]} */
function filesIn(folder, ending) {
  const paths = readdirSync(folder, { recursive: true, encoding: 'utf8' });
  return paths.filter((path) => path.endsWith(ending)).map((path) => join(folder, path));
}
