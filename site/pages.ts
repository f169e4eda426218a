/** Finds the pages of the site: the README, all of `docs`, and each file or folder of the repository that they link to. */
import { existsSync, globSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { basename, dirname, extname, join, relative } from 'node:path/posix';

export interface Page {
  /** The file or folder, from the root of the repository. */
  readonly path: string;
  /** Its Markdown file in the site. */
  readonly route: string;
  readonly title: string;
  /** The Markdown, whose links lead to routes. */
  readonly text: string;
}

export interface Site {
  readonly pages: ReadonlyMap<string, Page>;
  /** The paths of the pictures. */
  readonly pictures: ReadonlySet<string>;
}

/** A link to a file of the repository. Code comes first, so that a link in it stays text. */
const LINK = /^```[\s\S]*?^```|`[^`\n]*`|\]\((?![a-z]+:|#)([^)#\s]+)(#[^)]*)?\)/gm;
/** The indexes of the folders that the npm package leaves out. They name their pages in code, because links would break there. */
const UNLINKED_INDEXES = ['docs/internals', 'docs/lab', 'docs/reference/api', 'examples'].map(
  (folder) => `${folder}/README.md`,
);
const PICTURE = /\.(png|svg)$/;

/** @throws if a link leads to no file */
export function readSite(root: string): Site {
  const [pages, pictures] = [new Map<string, Page>(), new Set<string>()];
  const paths = new Set(['README.md', ...globSync('docs/**/*.md', { cwd: root }).sort()]);
  for (const path of paths) {
    const isFolder = statSync(join(root, path)).isDirectory();
    const route = routeOf(root, path);
    const source = isFolder ? listOf(root, path) : markdownOf(root, path);
    const text = source.replace(LINK, (all, link: string | undefined, anchor = '') => {
      if (link === undefined) return all;
      const target = targetOf(root, isFolder ? path : dirname(path), link);
      if (!existsSync(join(root, target)) || target.startsWith('..'))
        throw new Error(`${path} has a broken link: ${link}`);
      (PICTURE.test(target) ? pictures : paths).add(target);
      return `](./${relative(dirname(route), PICTURE.test(target) ? target : routeOf(root, target))}${anchor})`;
    });
    pages.set(path, { path, route, title: titleOf(source) ?? path, text });
  }
  return { pages, pictures };
}

/** The routes that a piece of a page links to, in order. */
export function linksIn(page: Page, text = page.text): string[] {
  return [...text.matchAll(LINK)].flatMap(([, link]) => (link ? join(dirname(page.route), link) : []));
}

/** A link to a folder leads to its README, if it has one. */
function targetOf(root: string, folder: string, link: string): string {
  const target = join(folder, link).replace(/\/$/, '');
  return existsSync(join(root, target, 'README.md')) ? join(target, 'README.md') : target;
}

function routeOf(root: string, path: string): string {
  if (statSync(join(root, path)).isDirectory()) return join(path, 'index.md');
  if (basename(path) === 'README.md') return join(dirname(path), 'index.md');
  // For VitePress, brackets in a path are parameters.
  return path.endsWith('.md') ? path : `${path.replace(/[^\w./-]/g, '')}.md`;
}

function markdownOf(root: string, path: string): string {
  const text = readFileSync(join(root, path), 'utf8');
  if (UNLINKED_INDEXES.includes(path))
    return text.replace(/^- `(.+?)`/gm, (_, file: string) => `- [${file.replaceAll('../', '')}](${file})`);
  if (path.endsWith('.md')) return text;
  const language = /^\.(ts|js|json|yaml|sql|py|sh)$/.test(extname(path)) ? extname(path).slice(1) : 'text';
  return `# \`${path}\`\n\n\`\`\`\`${language}\n${text}\`\`\`\`\n`;
}

function listOf(root: string, folder: string): string {
  const items = readdirSync(join(root, folder), { withFileTypes: true }).flatMap((file) =>
    file.isFile() ? `- [${titleOf(markdownOf(root, join(folder, file.name)))}](${file.name})\n` : [],
  );
  return `# ${capitalized(basename(folder))}\n\n${items.join('')}`;
}

function titleOf(markdown: string): string | undefined {
  return /^# (.+)/m.exec(markdown)?.[1];
}

function capitalized(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}
