/** Derives the navigation from `docs/README.md` and the folders, so that there is no second list of pages. */
import { dirname } from 'node:path/posix';
import { capitalized, linksIn, type Page } from './pages.ts';

export interface Section {
  readonly title: string;
  readonly entries: readonly Entry[];
}

export interface Entry {
  readonly page: Page;
  /** If the page is the index of a folder in `docs`: the other pages in that folder and below. */
  readonly below: readonly Page[];
}

/** Each heading of the index is a section. In a table whose rows begin without a link, each row is one. */
export function sectionsOf(pages: ReadonlyMap<string, Page>): Section[] {
  const byRoute = new Map([...pages.values()].map((page) => [page.route, page]));
  const [home, index] = [pages.get('README.md'), pages.get('docs/README.md')] as [Page, Page];
  const unlisted = new Set(pages.values());
  const take = (routes: readonly string[]) =>
    routes.flatMap((route) => byRoute.get(route) ?? []).filter((page) => unlisted.delete(page));
  const section = (title: string, routes: readonly string[]) => ({ title, pages: take(routes) });
  const inFolder = (folder: string, first: readonly string[] = []) =>
    [...first, ...byRoute.keys()].filter((route) => route.startsWith(`${folder}/`));

  const listed = [section('Start', [home.route, index.route])];
  for (const text of index.text.split(/^## /m).slice(1)) {
    const rows = [...text.matchAll(/^\| ([^|[]+) \|.*\]\(.*/gm)];
    if (rows.length === 0) listed.push(section(text.slice(0, text.indexOf('\n')), linksIn(index, text)));
    for (const [row, title = ''] of rows) listed.push(section(capitalized(title), linksIn(index, row)));
  }
  const entryOf = (page: Page): Entry => {
    const isIndex = /^docs\/.+\/index\.md$/.test(page.route);
    return { page, below: isIndex ? take(inFolder(dirname(page.route), linksIn(page))) : [] };
  };
  const sections = listed.map(({ title, pages }) => ({ title, entries: pages.map(entryOf) }));
  sections.push({ title: 'Other pages', entries: take(inFolder('docs')).map(entryOf) });
  return sections.filter(({ entries }) => entries.length > 0);
}
