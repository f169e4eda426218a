import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join, sep } from 'node:path';
import { describe, expect, it } from 'vitest';
import {
  importCircles,
  type SourceFile,
  wrongCore,
  wrongErrorCheck,
  wrongErrorName,
  wrongImports,
  wrongLockfile,
  wrongPaths,
  wrongRecipe,
  wrongShape,
  wrongTime,
  wrongWords,
} from './tidy.ts';

const root = new URL('../../', import.meta.url);
const files: SourceFile[] = execFileSync(
  'git',
  ['ls-files', '--cached', '--others', '--exclude-standard', '-z'],
  {
    cwd: root,
    encoding: 'utf8',
  },
)
  .split('\0')
  .filter((path) => path !== '' && !/\.t?gz$/.test(path) && existsSync(new URL(path, root)))
  .map((path) => ({ path, text: readFileSync(new URL(path, root), 'utf8') }));

const core = (text: string) => ({ path: 'src/core/a.ts', text });

const rules: [string, (file: SourceFile) => string[], SourceFile][] = [
  ['imports point one way', wrongImports, core(`import { a } from '../node/lock-node.ts';`)],
  [
    'the lab uses what pawl exports',
    wrongImports,
    { path: 'packages/lab/src/a.ts', text: `import { a } from '../../../src/core/decide.ts';` },
  ],
  [
    'a recipe knows one interface of the leases',
    wrongRecipe,
    { path: 'src/recipes/jobs/a.ts', text: `import type { A } from '../../leases/request.ts';` },
  ],
  ['only the clock reads time', wrongTime, core('const now = Date.now();')],
  ['errors of another realm are errors', wrongErrorCheck, core('error instanceof Error')],
  ['errors keep their names in a minified bundle', wrongErrorName, core('class A extends PawlError {\n}')],
  ['the core is pure', wrongCore, core(`import { readFileSync } from 'node:fs';`)],
  ['a file is one concept, named by it', wrongShape, { path: 'src/node/utils.ts', text: '' }],
  ['no word that does not belong in the tree', wrongWords, core(`// TO${'DO'}: later`)],
  ['no absolute path leads into one machine', wrongPaths, core(`// See ${join(sep, 'people/ada/.cache')}`)],
  [
    'the lock file has no download addresses',
    wrongLockfile,
    { path: 'package-lock.json', text: '"resolved": "https://example.org/a.tgz"' },
  ],
];

describe('repository conventions', () => {
  it('finds the files to check', () => {
    expect(files.length).toBeGreaterThan(50);
  });

  it('there are no import cycles', () => {
    const other = { path: 'src/core/b.ts', text: `import type { A } from './a.ts';` };
    expect(importCircles([core(`import { b } from './b.ts';`), other])).toEqual([
      'src/core/a.ts imports src/core/b.ts imports src/core/a.ts',
    ]);
    expect(importCircles(files)).toEqual([]);
  });

  it.each(rules)('%s', (_name, rule, bad) => {
    expect(rule(bad)).not.toEqual([]);
    expect(files.flatMap(rule)).toEqual([]);
  });
});
