import { execFileSync } from 'node:child_process';
import { globSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { Node, Project, ts } from 'ts-morph';
import { type Release, ROOT } from './release.ts';

/*
 * The public surface is what a program can depend on: exports with their types, commands and flags, routes, error codes and
 * metrics. Each line is `NAME` or `NAME: TYPE`.
 */

interface Package {
  readonly manifest: string;
  /** The folder of the modules, and their ending. */
  readonly code: string;
  readonly ending: 'js' | 'ts';
  /** The path of the declarations of an entry point, from the `types` of the manifest. */
  typesAt(types: string): string;
}

/** The name in a line of the surface, without its type. */
export function nameIn(line: string): string {
  return line.split(': ')[0];
}

export function surfaceOfRelease({ folder }: Release): Promise<string[]> {
  const typesAt = (types) => join(folder, types);
  return surfaceOf({
    manifest: join(folder, 'package.json'),
    code: join(folder, 'dist'),
    ending: 'js',
    typesAt,
  });
}

export async function surfaceOfToday(): Promise<string[]> {
  const folder = mkdtempSync(join(ROOT, 'test', '.snippets-'));
  try {
    const options = [
      '-p',
      'tsconfig.build.json',
      '--noCheck',
      '--emitDeclarationOnly',
      '--declarationDir',
      folder,
    ];
    execFileSync('node_modules/.bin/tsc', options, { cwd: ROOT });
    const typesAt = (types) =>
      types.startsWith('./dist-cjs/') ? join(folder, types.slice('./dist-cjs/'.length)) : join(ROOT, types);
    return await surfaceOf({
      manifest: join(ROOT, 'package.json'),
      code: join(ROOT, 'src'),
      ending: 'ts',
      typesAt,
    });
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

async function surfaceOf(pawl: Package): Promise<string[]> {
  const load = (path) => import(pathToFileURL(join(pawl.code, `${path}.${pawl.ending}`)).href);
  const lines = [
    ...exportsOf(pawl),
    ...(await flagsOf(load)),
    ...(await serviceOf(load)),
    ...errorCodesOf(pawl),
  ];
  return [...new Set(lines)].sort();
}

function* exportsOf({ manifest, typesAt }: Package): Generator<string> {
  const compilerOptions = {
    module: ts.ModuleKind.NodeNext,
    types: [],
    lib: ['lib.es2023.d.ts'],
    customConditions: ['pawl-source'],
  };
  const project = new Project({ compilerOptions });
  const entries = Object.entries(JSON.parse(readFileSync(manifest, 'utf8')).exports)
    .filter(([, { types }]) => types !== undefined)
    .map(([path, { types }]) => [`pawl${path.slice(1)}`, project.addSourceFileAtPath(typesAt(types))]);
  for (const [entry, file] of entries) {
    for (const [name, declarations] of file.getExportedDeclarations()) {
      const prefix = `export ${entry} ${name}`;
      if (declarations.length === 0) yield prefix;
      for (const declaration of declarations) {
        const hasMembers = Node.isClassDeclaration(declaration) || Node.isInterfaceDeclaration(declaration);
        yield `${prefix}: ${hasMembers ? textOf(declaration).replace(/ \{.*$/, '') : textOf(declaration)}`;
        if (hasMembers || Node.isTypeAliasDeclaration(declaration)) yield* membersOf(prefix, declaration);
      }
    }
  }
}

/** The members of a class or a type, also those that it inherits from a type of Pawl. */
function* membersOf(prefix: string, declaration: Node): Generator<string> {
  if (Node.isClassDeclaration(declaration)) {
    for (const each of declaration.getConstructors()) yield `${prefix}.constructor: ${textOf(each)}`;
    for (const each of declaration.getStaticMembers()) yield `${prefix}.${each.getName?.()}: ${textOf(each)}`;
  }
  for (const property of declaration.getType().getProperties()) {
    for (const member of property.getDeclarations()) {
      const isBuiltIn = member.getSourceFile().getBaseName().startsWith('lib.');
      const text = textOf(member);
      if (!isBuiltIn && !/^(#|private |protected |readonly \[brand])/.test(text))
        yield `${prefix}.${member.getName?.()}: ${text}`;
    }
  }
}

const printer = ts.createPrinter({ removeComments: true });

function textOf(node: Node): string {
  return printer
    .printNode(ts.EmitHint.Unspecified, node.compilerNode, node.getSourceFile().compilerNode)
    .replace(/^(export )?(declare )?|;$/g, '')
    .replace(/import\("[^"]*"\)\./g, '')
    .replace(/\s+/g, ' ');
}

async function flagsOf(load): Promise<string[]> {
  const { COMMANDS } = await load('cli/options');
  return Object.entries(COMMANDS).flatMap(([command, { options }]) => [
    `command ${command}`,
    ...Object.entries(options).flatMap(([flag, { type, short, env }]) => [
      `flag ${command} --${flag}: ${type}`,
      ...(short === undefined ? [] : [`flag ${command} -${short}`]),
      ...(env === undefined ? [] : [`variable ${command} ${env}`]),
    ]),
  ]);
}

/** The routes and the metrics, as a running server gives them. */
async function serviceOf(load): Promise<string[]> {
  const engine = (await load('engines/memory/index')).memoryEngine();
  const server = await (await load('server/index')).serve({ engine, port: 0 });
  try {
    const { paths } = await (await fetch(`${server.url}/openapi.json`)).json();
    const metrics = await (await fetch(`${server.url}/metrics`)).text();
    return [
      ...Object.entries(paths).flatMap(([path, methods]) =>
        Object.keys(methods).map((method) => `route ${method.toUpperCase()} ${path}`),
      ),
      ...[...metrics.matchAll(/^# TYPE (\w+) (\w+)/gm)].map(([, name, type]) => `metric ${name}: ${type}`),
    ];
  } finally {
    await server.close();
    await engine.close();
  }
}

function errorCodesOf({ code, ending }: Package): string[] {
  return globSync(`**/*.${ending}`, { cwd: code }).flatMap((path) =>
    [...readFileSync(join(code, path), 'utf8').matchAll(/\bcode = '(PAWL_\w+)'/g)].map(
      ([, name]) => `error ${name}`,
    ),
  );
}
