/** Reads the type declarations of the package, as a user's compiler sees them. */

import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { type Node, Project, type SourceFile, ts } from 'ts-morph';

export const ROOT = fileURLToPath(new URL('../', import.meta.url));

/** The declarations of each entry point, by its name, such as `pawl/server`. */
export type EntryPoints = ReadonlyMap<string, SourceFile>;

/** @param typesAt turns the `types` of an entry point into a path. */
export function entryPointsOf(manifest: string, typesAt: (types: string) => string): EntryPoints {
  const compilerOptions = {
    module: ts.ModuleKind.NodeNext,
    types: [],
    lib: ['lib.es2025.d.ts', 'lib.esnext.disposable.d.ts'],
    customConditions: ['pawl-source'],
  };
  const project = new Project({ compilerOptions });
  type Exports = Record<string, { types?: string | { default: string } }>;
  const exports: Exports = JSON.parse(readFileSync(manifest, 'utf8')).exports;
  const entryPoints = new Map<string, SourceFile>();
  for (const [path, { types }] of Object.entries(exports))
    if (types !== undefined) {
      const file = typesAt(typeof types === 'string' ? types : types.default);
      entryPoints.set(`pawl${path.slice(1)}`, project.addSourceFileAtPath(file));
    }
  return entryPoints;
}

/** Emits the declarations of `src` into a temporary folder, which exists while `read` runs. */
export function withEntryPoints<T>(read: (entryPoints: EntryPoints) => T): T {
  // The folder is inside the project, so that the declarations find its packages.
  const folder = mkdtempSync(join(ROOT, 'test', '.snippets-'));
  try {
    const options = ['-p', 'tsconfig.build.json', '--declarationDir', folder];
    execFileSync('node_modules/.bin/tsc', options, { cwd: ROOT });
    const typesAt = (types: string) =>
      types.startsWith('./dist-cjs/') ? join(folder, types.slice('./dist-cjs/'.length)) : join(ROOT, types);
    return read(entryPointsOf(join(ROOT, 'package.json'), typesAt));
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

/** The public members of a class or a type, including those that it inherits, except from the language's own types. */
export function membersOf(declaration: Node): Node[] {
  const members = declaration
    .getType()
    .getProperties()
    .flatMap((property) => property.getDeclarations());
  return members.filter((each) => !each.getSourceFile().getBaseName().startsWith('lib.') && isPublic(each));
}

export function isPublic(member: Node): boolean {
  return !/^(#|private |protected |readonly \[brand])/.test(member.getText());
}

/** Removes what only the compiler needs from the text of a declaration. */
export function plain(declaration: string): string {
  return declaration.replace(/^(export )?(declare )?|;$/g, '').replace(/import\(["'][^"']*["']\)\./g, '');
}

const printer = ts.createPrinter({ removeComments: true });

/** A declaration on one line, without comments. */
export function textOf(node: Node): string {
  const text = printer.printNode(
    ts.EmitHint.Unspecified,
    node.compilerNode,
    node.getSourceFile().compilerNode,
  );
  return plain(text).replace(/\s+/g, ' ');
}
