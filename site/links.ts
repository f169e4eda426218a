import { existsSync, globSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path/posix';

/** The links of a built site that lead to no file, or to no heading. VitePress checks only that a page exists. */
export function brokenLinks(folder: string, base: string): string[] {
  const pages = new Map(
    globSync('**/*.html', { cwd: folder }).map((path) => [path, readFileSync(join(folder, path), 'utf8')]),
  );
  const leadsSomewhere = (from: string, link: string) => {
    const [path = '', anchor] = decodeURIComponent(link).split('#');
    const named = path.startsWith(base) ? path.slice(base.length) : join(dirname(from), path);
    const file = path === '' ? from : path.endsWith('/') ? join(named, 'index.html') : named;
    return anchor ? pages.get(file)?.includes(` id="${anchor}"`) : existsSync(join(folder, file));
  };
  return [...pages].flatMap(([path, html]) =>
    [...html.matchAll(/<(?:a|img)\b[^>]*? (?:href|src)="(?![a-z]+:)([^"]+)"/g)]
      .filter(([, link = '']) => !leadsSomewhere(path, link))
      .map(([, link]) => `${path}: ${link}`),
  );
}
