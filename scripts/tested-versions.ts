import { readFileSync } from 'node:fs';

type Dependencies = Readonly<Record<string, string>>;

interface Manifest {
  readonly engines: { readonly node: string };
  readonly dependencies: Dependencies;
  readonly devDependencies: Dependencies;
  readonly peerDependencies: Dependencies;
}

/** Reads the `package.json` in a folder of the repository. */
export function manifestOf(folder: string): Manifest {
  return JSON.parse(readFileSync(new URL(`../${folder}/package.json`, import.meta.url), 'utf8'));
}

/** Packages that the library tests only install as tools, or to check that Pawl rejects their clients. */
const NOT_SUPPORTED =
  /^(@types\/.*|@upstash\/redis|@libsql\/client|cls-hooked|drizzle-orm-1|mikro-orm-.*|prisma)$/;
/** The libraries of the fences that `npm ci` installs. */
const IN_ROOT = /^(@aws-sdk\/.*|express|fastify|hono)$/;

/** Lists the supported libraries, each with the versions that the tests install, from oldest to newest. */
export function testedVersions(): Map<string, string[]> {
  const { peerDependencies, devDependencies } = manifestOf('.');
  const libraries = ['test/libraries', 'test/libraries/mikro-orm-oldest', 'test/libraries/mikro-orm-leaking']
    .flatMap((folder) => Object.entries(manifestOf(folder).dependencies))
    .filter(([name]) => !NOT_SUPPORTED.test(name))
    .map(withoutAlias);
  const installed = [
    ...libraries,
    ...Object.entries(devDependencies).map(withoutAlias),
    ...Object.entries(manifestOf('examples/nest').dependencies),
  ];
  const names = [
    ...Object.keys(peerDependencies),
    ...libraries.map(([name]) => name),
    ...Object.keys(devDependencies).filter((name) => IN_ROOT.test(name)),
  ];
  const { compare } = new Intl.Collator('en', { numeric: true });
  return new Map(
    names.map((name) => {
      const versions = installed.flatMap(([each, version]) => (each === name ? [version] : []));
      return [name, [...new Set(versions)].sort(compare)];
    }),
  );
}

/** A second version of a library is installed under an alias, such as `"pg-oldest": "npm:pg@8.0.3"`. */
function withoutAlias([name, version]: [string, string]): [name: string, version: string] {
  const [, realName = name, realVersion = version] = /^npm:(.+)@(.+)$/.exec(version) ?? [];
  return [realName, realVersion];
}
