import { execFile } from 'node:child_process';
import {
  chmodSync,
  existsSync,
  globSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { delimiter, join, matchesGlob } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { Client } from 'pg';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { CHECKOUT, FRAMES, isFrameOf, programsOf } from '../samples/assemble.ts';
import { expectNoSuspiciousName } from '../samples/output.ts';
import { PostgresDatabase } from '../support/servers/postgres-database.ts';
import { havePostgres } from '../support/servers/postgres-server.ts';
import { saveProgram } from '../support/servers/server-tools.ts';

const run = promisify(execFile);
const root = fileURLToPath(new URL('../../', import.meta.url));
const pages = [
  'README.md',
  'ARCHITECTURE.md',
  'CHANGELOG.md',
  'CONTRIBUTING.md',
  'SECURITY.md',
  ...globSync('examples/*.md', { cwd: root }).filter((page) => page !== 'examples/README.md'),
  'test/README.md',
  ...pagesUnder('docs'),
  ...pagesUnder('clients/python'),
  ...pagesUnder('test/failure-catalog'),
];

/** Commands that this test must not run. Other tests run them, or they would start the tests again. */
const RUN_ELSEWHERE =
  /^(npm (ci|test|start|install)|npm run (test:long|format|bench|demo|sim|model|torture|coverage|mutation)|(DATABASE_URL=\S+ )?node \w+\.mjs$)\b/;

/** What a typical application has. The project's own settings are stricter than that. */
const USERS_TSCONFIG = {
  extends: join(root, 'tsconfig.json'),
  compilerOptions: {
    noUncheckedIndexedAccess: false,
    exactOptionalPropertyTypes: false,
    // The `exports` of redlock 5.0.0-beta.2 hide its types.
    paths: { redlock: [join(root, 'node_modules/redlock/dist/index.d.ts')] },
  },
  include: ['.'],
};

let folder: string;
beforeAll(() => {
  // The folder is inside the project, so that `import … from 'pawl'` finds the package.
  folder = mkdtempSync(join(root, 'test', '.snippets-'));
  for (const name of ['deploy.sh', 'backup.sh']) {
    writeFileSync(join(folder, name), '#!/bin/sh\necho "$PAWL_LOCK has token $PAWL_TOKEN"\n');
    chmodSync(join(folder, name), 0o755);
  }
});
afterAll(() => rmSync(folder, { recursive: true, force: true }));

describe('the documentation', { timeout: 180_000 }, () => {
  it.for([...Map.groupBy(programs('ts'), ([page]) => page)])(
    '%s: its samples run, and print what their comments say',
    async ([page, ofPage], { skip }) => {
      const needsPostgres = ofPage.some(([, , program]) => program.includes('DATABASE_URL'));
      skip(needsPostgres && !havePostgres());
      const env = { ...environment(), DATABASE_URL: needsPostgres ? await databaseOf(page) : undefined };
      // All programs of a page run in one process, one after another. The process must end by itself.
      const files = ofPage.map(([, number, program]) => {
        const file = join(folder, `${page.replaceAll(/\W/g, '-')}-${number}.js`);
        saveProgram(file, program);
        return `await import('${file}');`;
      });
      const main = join(folder, `${page.replaceAll(/\W/g, '-')}.js`);
      writeFileSync(main, files.join('\n'));
      const { stdout, stderr } = await run(process.execPath, ['--conditions=pawl-source', main], {
        cwd: folder,
        env,
      });
      expectNoSuspiciousName(stderr);
      const promised = ofPage.flatMap(([, , program]) => [...program.matchAll(/\/\/ prints: (.*)/g)]);
      const lines = promised.map(([, line]) => line).sort();
      const patterns = lines.map((line) => new RegExp(`^${line.split('…').map(RegExp.escape).join('.+')}$`));
      expect(stdout.split('\n').slice(0, -1).sort()).toEqual(
        patterns.map((each) => expect.stringMatching(each)),
      );
    },
  );

  it('the samples type-check in strict mode', async () => {
    const typed = mkdtempSync(join(folder, 'typed-'));
    for (const [page, number, program] of [...programs('ts'), ...programs('typescript')]) {
      const packages = [...program.matchAll(/^(?:import|\}) .*from '(?!node:)((?:@[^/]+\/)?[^/']+)/gm)];
      if (packages.every(([, name]) => name !== '.' && existsSync(join(root, 'node_modules', name))))
        writeFileSync(join(typed, `${page.replaceAll(/\W/g, '-')}-${number}.ts`), `${program}export {};\n`);
    }
    writeFileSync(join(typed, 'tsconfig.json'), JSON.stringify(USERS_TSCONFIG));
    const { stdout } = await run(join(root, 'node_modules/.bin/tsc'), ['-p', typed]).catch((error) => error);
    expect(stdout).toBe('');
  }, 300_000);

  it('every file that wraps a sample for testing belongs to an existing page', () => {
    expect(CHECKOUT.list(FRAMES).filter((path) => !pages.some((page) => isFrameOf(page, path)))).toEqual([]);
  });

  it('no page, message or comment names a release by its commit', () => {
    const commit =
      /\b(4c317ed|e9f8702|811f433|1562bbf|c519c6a|638dca6|736cbad|13f8cbd|1ae82f8|feae8e4|843559a|bfa14a0|0e5bfee|fa984ef|a7877c0|4ffb71a|da68ac7|e36ee85|ff838fc|70cffb2)/;
    const texts = [...pages, ...globSync(['{examples,packages}/*/README.md', 'src/**/*.ts'], { cwd: root })];
    const naming = texts.filter((path) => commit.test(readFileSync(join(root, path), 'utf8')));
    expect(naming).toEqual([]);
  });

  it('each page that a message or a deployment file names exists', () => {
    const named = globSync(['src/**/*.ts', 'deploy/*', 'clients/python/pawl/*.py'], { cwd: root }).flatMap(
      (path) => readFileSync(join(root, path), 'utf8').match(/\bdocs\/[\w/-]+\.md/g) ?? [],
    );
    expect(named.filter((page) => !pages.includes(page))).toEqual([]);
  });

  it.each(snippets('sh'))('%s: the commands in shell block %i succeed', async (_page, _number, text) => {
    for (const line of text.split('\n')) {
      if (line.trim() === '' || line.startsWith('#') || RUN_ELSEWHERE.test(line)) continue;
      // The shell finds the command without `npx` too, and much faster. Another test checks `npx`.
      const command = line.replace(/^npx /, '');
      await run('sh', ['-c', command], { cwd: folder, env: environment() }).catch((error) => {
        // This example breaks a lock, but here nobody holds the lock. So this error is expected.
        if (!command.startsWith('pawl break') || !String(error).includes('nobody holds it')) throw error;
      });
    }
  });

  it('docs/reference/errors.md lists every code that the sources have, and no other', () => {
    const sources = readdirSync(join(root, 'src'), { recursive: true, encoding: 'utf8' })
      .filter((path) => path.endsWith('.ts'))
      .map((path) => readFileSync(join(root, 'src', path), 'utf8'));
    const codes = sources.flatMap((text) =>
      [...text.matchAll(/\bcode = '(PAWL_\w+)'/g)].map((match) => match[1]),
    );
    const listed = [
      ...readFileSync(join(root, 'docs/reference/errors.md'), 'utf8').matchAll(
        /^\| `(PAWL_\w+)` \| `\w+Error`/gm,
      ),
    ];
    expect(listed.map((match) => match[1]).sort()).toEqual([...new Set(codes)].sort());
  });

  it('docs/reference/errors.md lists every warning', () => {
    // A warning can be emitted in several ways, so this looks at every string that could be its code.
    const names = globSync('src/**/*.ts', { cwd: root }).flatMap(
      (path) => readFileSync(join(root, path), 'utf8').match(/(?<=['"])PAWL_\w+(?=['"])/g) ?? [],
    );
    // The other strings of this form are the codes of errors, and the names of environment variables.
    const tables = ['errors', 'configuration'].map((name) =>
      readFileSync(join(root, `docs/reference/${name}.md`), 'utf8'),
    );
    const ofFlags = readFileSync(join(root, 'docs/reference/cli.md'), 'utf8').match(/(?<=\$)PAWL_\w+/g);
    const isListed = (name) =>
      ofFlags.includes(name) || tables.some((page) => page.includes(`\n| \`${name}\` |`));
    expect(names).toContain('PAWL_TICKS_NOT_ALIGNED');
    expect(names.filter((name) => !isListed(name))).toEqual([]);
  });

  it('docs/reference/errors.md says from where each class is imported', async () => {
    const sections = readFileSync(join(root, 'docs/reference/errors.md'), 'utf8').split(/^## /m);
    let classes = 0;
    for (const section of sections) {
      const [, from] = /^From `(.*)`/.exec(section) ?? [];
      if (from === undefined) continue;
      const exported = await import(from);
      for (const [, name = ''] of section.matchAll(/^\| `PAWL_\w+` *\| `(\w+)`/gm)) {
        expect(exported, `${from} exports ${name}`).toHaveProperty(name);
        classes += 1;
      }
    }
    expect(classes).toBeGreaterThan(40);
  });

  it('the documentation names everything that the lab imports from pawl', () => {
    const lab = join(root, 'packages/lab/src');
    const names = readdirSync(lab, { recursive: true, encoding: 'utf8' })
      .filter((path) => path.endsWith('.ts'))
      .flatMap((path) => [
        ...readFileSync(join(lab, path), 'utf8').matchAll(/^import (?:type )?\{([^}]*)\} from 'pawl\b/gm),
      ])
      .flatMap(([, list = '']) => list.match(/\b(?!type\b)\w+/g) ?? []);
    const words = new Set(pages.flatMap((page) => readFileSync(join(root, page), 'utf8').split(/\W+/)));
    expect(names).toContain('ManualLock');
    expect([...new Set(names)].filter((name) => !words.has(name))).toEqual([]);
  });

  it('every link to a file points to an existing file', () => {
    const broken = pages.flatMap(linksOf).filter(({ target }) => !exists(join(root, target)));
    expect(broken).toEqual([]);
  });

  it('the pages in the package link only to files in the package', () => {
    const { files } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
    const covers = (path, pattern) => [pattern, `${pattern}/**`].some((each) => matchesGlob(path, each));
    // The last pattern that covers a file decides. A link to a folder leads to its README.
    const isShipped = (path) => {
      const file = existsSync(join(root, path, 'README.md')) ? join(path, 'README.md') : path;
      const pattern = [...files, 'README.md', 'LICENSE'].findLast((each) =>
        covers(file, each.replace(/^!/, '')),
      );
      return pattern !== undefined && !pattern.startsWith('!');
    };
    const links = pages.filter(isShipped).flatMap(linksOf);
    expect(links).toContainEqual({ page: 'README.md', target: 'docs/tasks/entity.md' });
    expect(links.filter(({ target }) => !isShipped(target))).toEqual([]);
  });

  it('every link to a heading points to an existing heading', () => {
    const broken = pages.flatMap((page) =>
      [...readFileSync(join(root, page), 'utf8').matchAll(/\]\((?!https?:)([^)#]*)#([^)]+)\)/g)]
        .filter(([, target = '', anchor = '']) => {
          const file = target === '' ? join(root, page) : join(root, page, '..', target);
          return !anchorsOf(readFileSync(file, 'utf8')).includes(anchor);
        })
        .map(([link]) => `${page}: ${link}`),
    );
    expect(broken).toEqual([]);
  });
});

/** A new database with the tables of the page. @returns its address */
async function databaseOf(page: string): Promise<string> {
  const database = new PostgresDatabase();
  await database.create();
  const client = new Client(database.url);
  await client.connect();
  for (const [, , text] of snippets('sql').filter(([each]) => each === page)) await client.query(text);
  await client.end();
  return database.url;
}

/** The files that a page links to, relative to the project's root. */
function linksOf(page: string): { page: string; target: string }[] {
  const prose = readFileSync(join(root, page), 'utf8').replaceAll(/^```.*?^```|`[^`\n]*`/gms, '');
  const links = [...prose.matchAll(/\]\((?!https?:|#)([^)#]+)[^)]*\)/g)];
  return links.map(([, path]) => ({ page, target: join(page, '..', path) }));
}

/** The anchors that GitHub makes for the headings of a page. */
function anchorsOf(text: string): string[] {
  const headings = text.replaceAll(/^```.*?^```/gms, '').matchAll(/^#+ (.+)$/gm);
  return [...headings].map(([, heading = '']) =>
    heading
      .toLowerCase()
      .replaceAll(/[^\p{L}\p{N} _-]/gu, '')
      .replaceAll(' ', '-'),
  );
}

function environment(): NodeJS.ProcessEnv {
  const path = [join(root, 'node_modules/.bin'), process.env.PATH].join(delimiter);
  return { ...process.env, PATH: path, PAWL_DB: join(folder, 'locks.db') };
}

function programs(language: string): [page: string, number: number, text: string][] {
  // The code blocks of the API reference are signatures.
  return pages
    .filter((page) => !page.includes('/api/'))
    .flatMap((page) =>
      programsOf(page).flatMap((each, i) => (each.language === language ? [[page, i + 1, each.text]] : [])),
    );
}

function snippets(language: string): [page: string, number: number, text: string][] {
  const fence = new RegExp(`^\`\`\`${language}\\n(.*?)^\`\`\``, 'gms');
  return pages.flatMap((page) =>
    [...readFileSync(join(root, page), 'utf8').matchAll(fence)].map((match, i): [string, number, string] => [
      page,
      i + 1,
      match[1] ?? '',
    ]),
  );
}

function pagesUnder(directory: string): string[] {
  return readdirSync(join(root, directory), { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith('.md'))
    .map((path) => join(directory, path));
}

function exists(path: string): boolean {
  try {
    readFileSync(path);
    return true;
  } catch (error) {
    return error instanceof Error && 'code' in error && error.code === 'EISDIR';
  }
}
