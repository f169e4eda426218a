import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { Node } from 'ts-morph';
import {
  type EntryPoints,
  entryPointsOf,
  membersOf,
  textOf,
  withEntryPoints,
} from '../../scripts/declarations.ts';
import { type Release, ROOT } from './release.ts';

/*
 * The public surface is what a program can depend on: exports with their types, commands and flags, routes, metrics, and the
 * codes of errors and warnings. Each line is `NAME` or `NAME: TYPE`.
 */

interface Package {
  /** The folder of the modules, and their ending. */
  readonly code: string;
  readonly ending: 'js' | 'ts';
  readonly exports: readonly string[];
}

export function surfaceOfRelease({ folder }: Release): Promise<string[]> {
  const entryPoints = entryPointsOf(join(folder, 'package.json'), (types) => join(folder, types));
  return surfaceOf({ code: join(folder, 'dist'), ending: 'js', exports: [...exportsOf(entryPoints)] });
}

export function surfaceOfToday(): Promise<string[]> {
  const exports = withEntryPoints((entryPoints) => [...exportsOf(entryPoints)]);
  return surfaceOf({ code: join(ROOT, 'src'), ending: 'ts', exports });
}

async function surfaceOf(pawl: Package): Promise<string[]> {
  const load = (path) => import(pathToFileURL(join(pawl.code, `${path}.${pawl.ending}`)).href);
  const lines = [...pawl.exports, ...(await flagsOf(load)), ...(await serviceOf(load)), ...codesOf(pawl)];
  return [...new Set(lines)].sort();
}

function* exportsOf(entryPoints: EntryPoints): Generator<string> {
  for (const [entry, file] of entryPoints) {
    for (const [name, declarations] of file.getExportedDeclarations()) {
      const prefix = `export ${entry} ${name}`;
      if (declarations.length === 0) yield prefix;
      for (const declaration of declarations) {
        const hasMembers = Node.isClassDeclaration(declaration) || Node.isInterfaceDeclaration(declaration);
        yield `${prefix}: ${hasMembers ? textOf(declaration).replace(/ \{.*$/, '') : textOf(declaration)}`;
        if (hasMembers || Node.isTypeAliasDeclaration(declaration)) yield* memberLines(prefix, declaration);
      }
    }
  }
}

/** The members of a class or a type, also those that it inherits from a type of Pawl. */
function* memberLines(prefix: string, declaration: Node): Generator<string> {
  if (Node.isClassDeclaration(declaration)) {
    for (const each of declaration.getConstructors()) yield `${prefix}.constructor: ${textOf(each)}`;
    for (const each of declaration.getStaticMembers()) yield `${prefix}.${each.getName?.()}: ${textOf(each)}`;
  }
  for (const member of membersOf(declaration)) yield `${prefix}.${member.getName?.()}: ${textOf(member)}`;
}

async function flagsOf(load): Promise<string[]> {
  const { COMMANDS } = await load('cli/options');
  return Object.entries(COMMANDS).flatMap(([command, { options }]) => [
    `command ${command}`,
    ...Object.entries(options).flatMap(([flag, { type, short, env, fallbackEnv }]) => [
      `flag ${command} --${flag}: ${type}`,
      ...(short === undefined ? [] : [`flag ${command} -${short}`]),
      ...[env, fallbackEnv].filter(Boolean).map((variable) => `variable ${command} ${variable}`),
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

/** The codes of errors, and every other string that begins with `PAWL_`, such as the code of a warning. */
function codesOf({ code, ending }: Package): string[] {
  const texts = globSync(`**/*.${ending}`, { cwd: code }).map((path) =>
    readFileSync(join(code, path), 'utf8'),
  );
  const find = (pattern: RegExp) => new Set(Array.from(texts.join().matchAll(pattern), ([, name]) => name));
  const errors = find(/\bcode = ['"](PAWL_\w+)['"]/g);
  return [...find(/['"](PAWL_\w+)['"]/g)].map((name) => `${errors.has(name) ? 'error' : 'string'} ${name}`);
}
