import { existsSync, readFileSync } from 'node:fs';
import module from 'node:module';

const LAB = new URL('../../', import.meta.url).href;
const PAWL = new URL('../', import.meta.resolve('pawl')).href;

/** Finds the import and export statements in a module without types. */
const IMPORT = /^((?:import|export)\s+(?:(?:\{[^}]*\}|\*|\* as \w+|\w+)\s+from\s+)?)(['"])([^'"]+)\2/gm;

/**
 * Prepares a module and all its imports for a browser. Removes the types. Each module gets a name that is the same on every
 * machine.
 *
 * @param entry a file of this package.
 * @returns the texts of the modules, by name. The module `entry` comes first.
 */
export function collectModules(entry: URL): ReadonlyMap<string, string> {
  const collected = new Map<string, string>();
  const collect = (url: string): string => {
    const file = existing(url);
    const name = nameOf(file);
    if (collected.has(name)) return name;
    // Set the name before the imports are collected. Otherwise two modules that import each other would be collected for ever.
    collected.set(name, '');
    const text = withoutTypes(file).replace(IMPORT, (_all, start: string, quote: string, target: string) => {
      const found = target.startsWith('node:') ? missing(target, start) : collect(resolve(target, file));
      return `${start}${quote}${found}${quote}`;
    });
    collected.set(name, text);
    return name;
  };
  /** Makes a replacement for a module of Node, because a browser does not have it. The page never calls its functions. */
  const missing = (target: string, start: string): string => {
    const names = [...start.matchAll(/\w+(?=\s*[,}])/g)].map(([name]) => name);
    const known = collected.get(target) ?? 'export default {};\n';
    const lines = names
      .map((name) => `export const ${name} = () => { throw new Error('A browser has no ${target}.'); };\n`)
      .filter((line) => !known.includes(line));
    collected.set(target, known + lines.join(''));
    return target;
  };
  collect(entry.href);
  return collected;
}

/** Pawl's repository has the source of a module. An installed package has the built file. Returns the one that exists. */
function existing(url: string): string {
  if (existsSync(new URL(url))) return url;
  const [, folder, kind, path] = url.match(/^(.*)\/(src|dist)\/(.*)\.[jt]s$/) ?? [];
  return kind === 'src' ? `${folder}/dist/${path}.js` : `${folder}/src/${path}.ts`;
}

function resolve(specifier: string, importer: string): string {
  return specifier.startsWith('.') ? new URL(specifier, importer).href : import.meta.resolve(specifier);
}

function nameOf(file: string): string {
  return file.startsWith(LAB) ? `pawl-lab/${file.slice(LAB.length)}` : `pawl/${file.slice(PAWL.length)}`;
}

function withoutTypes(file: string): string {
  const text = readFileSync(new URL(file), 'utf8');
  return file.endsWith('.ts') ? module.stripTypeScriptTypes(text) : text;
}
