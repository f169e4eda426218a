/** Rules for the files of this project. Each function returns a text for each problem. */

export interface SourceFile {
  /** The path from the root of the project, with `/`. */
  readonly path: string;
  readonly text: string;
}

const SRC = 'src/';
const LAB = 'packages/lab/src/';

/** The layers that each layer may import. */
const BASE = ['runtime', 'collections', 'objects', 'tokens'];

/** Which other layers each layer may import, besides {@link BASE}. A layer is a folder in `src`, or its `index.ts`. */
const MAY_IMPORT: Readonly<Record<string, readonly string[]>> = {
  runtime: [],
  collections: [],
  objects: [],
  tokens: [],
  errors: [],
  callbacks: ['errors'],
  input: ['errors'],
  core: ['errors'],
  sqlite: ['errors'],
  adapters: [],
  engines: ['adapters', 'input', 'sqlite', 'core', 'errors'],
  protocol: ['core', 'engines', 'errors'],
  node: ['core', 'engines', 'protocol', 'errors'],
  database: ['adapters', 'sqlite', 'errors'],
  fences: ['callbacks', 'database', 'adapters', 'sqlite', 'errors'],
  once: ['callbacks', 'database', 'adapters', 'engines', 'input', 'sqlite', 'errors'],
  leases: [
    'callbacks',
    'database',
    'adapters',
    'input',
    'core',
    'engines',
    'node',
    'protocol',
    'fences',
    'errors',
  ],
  recipes: ['callbacks', 'leases', 'adapters', 'core', 'protocol', 'fences', 'once', 'errors'],
  client: [
    'callbacks',
    'recipes',
    'leases',
    'adapters',
    'input',
    'core',
    'engines',
    'node',
    'protocol',
    'fences',
    'errors',
  ],
  server: ['input', 'core', 'engines', 'node', 'protocol', 'leases', 'client', 'once', 'errors'],
  nest: ['protocol', 'leases', 'recipes', 'client', 'errors'],
  testing: ['database', 'adapters', 'core', 'engines', 'fences', 'leases', 'client', 'errors'],
  cli: [
    'node',
    'adapters',
    'input',
    'sqlite',
    'core',
    'engines',
    'protocol',
    'leases',
    'recipes',
    'client',
    'server',
    'database',
    'fences',
    'once',
    'errors',
    'index',
  ],
  index: [
    'callbacks',
    'adapters',
    'core',
    'engines',
    'protocol',
    'fences',
    'leases',
    'recipes',
    'client',
    'errors',
  ],
};

/** Finds forbidden imports between layers. The lab may import the package `pawl`, but none of its files directly. */
export function wrongImports({ path, text }: SourceFile): string[] {
  if (path.startsWith(LAB)) {
    return importsOf(text)
      .filter((specifier) => !fileAt(specifier, path).startsWith(LAB))
      .map((specifier) => `${path}: may not import ${specifier}`);
  }
  if (!path.startsWith(SRC)) return [];
  const layer = layerOf(path);
  const allowed = MAY_IMPORT[layer];
  if (allowed === undefined) return [`${path}: "${layer}" is no layer`];
  const wrong = [];
  for (const specifier of importsOf(text)) {
    const target = layerOf(fileAt(specifier, path));
    if (![layer, ...BASE, ...allowed].includes(target))
      wrong.push(`${path}: ${layer} may not import ${target}`);
  }
  return wrong;
}

/** The files of `leases` that a recipe may import. So recipes know one interface, and cannot meet inside a request. */
const FOR_RECIPES = ['locks', 'lease', 'options', 'retries', 'finish-signal', 'log'].map(
  (name) => `${SRC}leases/${name}.ts`,
);

/** Finds recipes that import the internals of the leases, or each other. */
export function wrongRecipe({ path, text }: SourceFile): string[] {
  if (layerOf(path) !== 'recipes' || !path.startsWith(SRC)) return [];
  const folder = `${path.split('/').slice(0, 3).join('/')}/`;
  const wrong = importsOf(text)
    .map((specifier) => fileAt(specifier, path))
    .filter((file) => ['leases', 'recipes'].includes(layerOf(file)))
    .filter((file) => !FOR_RECIPES.includes(file) && !file.startsWith(folder));
  return [...wrong, ...(text.match(/\b(?:LockRequest|requestOf)\b/g) ?? [])].map(
    (each) => `${path}: may not use ${each}`,
  );
}

/** In these layers, even imports of types may not form a circle. */
const STRICT_LAYERS = ['core', 'protocol', 'node', 'leases', 'recipes', 'client', 'cli'];

/** Finds files of the package that import each other, directly or through other files. */
export function importCircles(files: readonly SourceFile[]): string[] {
  const graph = new Map<string, string[]>();
  for (const { path, text } of files.filter((file) => file.path.startsWith(SRC))) {
    const counted = STRICT_LAYERS.includes(layerOf(path))
      ? text
      : text.replace(/^(?:import|export) type [^;]*;/gm, '');
    graph.set(
      path,
      importsOf(counted).map((specifier) => fileAt(specifier, path)),
    );
  }
  const circles: string[] = [];
  const visited = new Set<string>();
  const visit = (path: string, trail: readonly string[]) => {
    if (trail.includes(path)) circles.push([...trail.slice(trail.indexOf(path)), path].join(' imports '));
    if (visited.has(path)) return;
    visited.add(path);
    for (const next of new Set(graph.get(path))) visit(next, [...trail, path]);
  };
  for (const path of graph.keys()) visit(path, []);
  return circles;
}

/** The paths of all files that a source text imports. */
function importsOf(text: string): string[] {
  return [...text.matchAll(/(?:\bfrom|\bimport)\s*\(?\s*'(\.[^']*)'/g)].map(
    ([, specifier = '']) => specifier,
  );
}

function fileAt(specifier: string, importer: string): string {
  return new URL(specifier, `file:///${importer}`).pathname.slice(1);
}

/** In the package `pawl`, only `clock.ts` may read the time or set timers. */
export function wrongTime({ path, text }: SourceFile): string[] {
  if (!path.startsWith(SRC) || path === `${SRC}runtime/clock.ts`) return [];
  const uses =
    /\bDate\.now\b|\bnew Date\(\)|\bperformance\.now\b|(?<![.\w])set(?:Timeout|Interval|Immediate)\(|\bprocess\.(?:hrtime|uptime)\b|node:timers/g;
  return [...text.matchAll(uses)].map(([use]) => `${path}: uses ${use} instead of the clock it was given`);
}

/** The core must depend only on its input. So it may not use Node's modules, random numbers or the process. */
export function wrongCore({ path, text }: SourceFile): string[] {
  if (!path.startsWith(`${SRC}core/`)) return [];
  return [
    ...text.matchAll(/'node:[^']*'|runtime\/(?:clock|machine)|\bMath\.random\b|\bcrypto\b|\bprocess\./g),
  ].map(([use]) => `${path}: the core may not use ${use}`);
}

/** In jest, the errors of Node come from another realm, and are no `instanceof Error`. */
export function wrongErrorCheck({ path, text }: SourceFile): string[] {
  const isChecked = path.startsWith(SRC) && path !== `${SRC}runtime/builtins.ts`;
  return isChecked && /instanceof Error\b/.test(text) ? [`${path}: use isError of builtins.ts`] : [];
}

/** A minifier renames classes. So each error that users can get declares its name. An internal subclass may take its base's. */
export function wrongErrorName({ path, text }: SourceFile): string[] {
  if (!path.startsWith(SRC)) return [];
  const classes = text.matchAll(/class (\w+) extends (?:\w+\.)?(\w+Error) \{\n(?: *\/\/.*\n)*(.*)/g);
  return [...classes]
    .filter(
      ([, name, base, next]) =>
        ![name, base].some((each) => next === `  static override readonly name: string = '${each}';`),
    )
    .map(([, name]) => `${path}: ${name} must begin with its static name`);
}

/** Finds file names that do not say what the file contains. */
export function wrongShape({ path }: SourceFile): string[] {
  if (!/\.(ts|js)$/.test(path)) return [];
  return /(^|\/)(utils?|common|misc|helpers?)(\/|\.)/.test(path) ? [`${path}: the name says nothing`] : [];
}

// These words are written in parts. Otherwise this file would break its own rule.
const FORBIDDEN = [`npm${'js'}`, `TO${'DO'}`, `FIX${'ME'}`, `@ts-${'ignore'}`, `biome-${'ignore'}`];

/** Finds addresses of package registries, open tasks, and checks that are switched off. */
export function wrongWords({ path, text }: SourceFile): string[] {
  return FORBIDDEN.filter((word) => text.includes(word)).map((word) => `${path}: contains ${word}`);
}

/** A path with at least two parts. The lookahead skips regular expressions with flags, such as `/drain/i`. */
const ABSOLUTE_PATH = /(?<=^|[\s"'`=(,]|file:\/\/)\/([\w-]+)\/(?![dgimsuvy]+(?![\w/-]))[.]?[\w-]+\b(?!\()/gm;
/** How an absolute path may begin. Any other folder probably exists only on the machine of whoever wrote the path. */
const PATH_ROOTS = new Set([
  // Folders that every Linux system has, and the one of the Docker image.
  ...['bin', 'dev', 'etc', 'lib', 'proc', 'run', 'srv', 'sys', 'tmp', 'usr', 'var', 'app'],
  // Placeholders.
  ...['path', 'some', 'nowhere', 'p'],
  // Routes of the lock server, the site and the examples, and keys in a store.
  ...['v1', 'v2', 'api', 'dashboard', 'docs', 'pawl', 'locks', 'zookeeper', 'workerd', 'fenced'],
  ...['accounts', 'carts', 'chats', 'orders', 'reports', 'wallets'],
]);

/** Finds absolute paths that would only work on one machine, such as those into a home folder or a checkout. */
export function wrongPaths({ path, text }: SourceFile): string[] {
  return [...text.matchAll(ABSOLUTE_PATH)]
    .filter(([, root = '']) => !PATH_ROOTS.has(root))
    .map(
      ([found]) => `${path}: contains ${found}. Make it relative, or add a route to PATH_ROOTS in tidy.ts`,
    );
}

/** The lock file must not have download addresses, because users may have different package registries. */
export function wrongLockfile({ path, text }: SourceFile): string[] {
  if (!path.endsWith('package-lock.json')) return [];
  return /"resolved": *"https?:/.test(text) ? [`${path}: has download addresses`] : [];
}

function layerOf(path: string): string {
  return path.slice(SRC.length).split(/[/.]/)[0] ?? '';
}
