import { registerHooks } from 'node:module';
import { transformSync } from 'esbuild';

/*
 * Renames the classes and functions of Pawl and of the libraries while Node loads them, as a minifying bundler does. Vitest loads
 * this file before the tests of the project "minified".
 */

const PAWL = new URL('../../src/', import.meta.url).href;
const PACKAGE = /\/node_modules\/(?!vitest\/|@vitest\/|esbuild\/)/;
/** Node finds the exports of some CommonJS modules by these patterns, which a minifier would change. */
const EXPORT_PATTERNS = /\b__export(Star)?\(|\b0 ?&& ?\(module\.exports/;

registerHooks({
  load(url, context, next) {
    const loaded = next(url, context);
    const isPawl = url.startsWith(PAWL);
    if (!isPawl && !(PACKAGE.test(url) && /\.[cm]?js$/.test(url))) return loaded;
    const source = String(loaded.source ?? '');
    if (!isPawl && (!/\bclass \w/.test(source) || EXPORT_PATTERNS.test(source))) return loaded;
    const isModule = isPawl || loaded.format === 'module';
    const { code } = transformSync(source, {
      loader: isPawl ? 'ts' : 'js',
      format: isModule ? 'esm' : 'cjs',
      platform: 'node',
      target: 'node26',
      minifyIdentifiers: true,
    });
    return { ...loaded, source: code, ...(isModule && { format: 'module' }) };
  },
});
