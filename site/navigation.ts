/** Derives the navigation from `docs/README.md` and the folders, so that there is no second list of pages. */
import { dirname } from 'node:path/posix';
import { linksIn, type Page } from './pages.ts';

export interface Section {
  readonly title: string;
  readonly entries: readonly Entry[];
}

export interface Entry {
  readonly label: string;
  readonly page: Page;
  /** If the page is the index of a folder in `docs`, the pages that it links to or contains, unless they are listed elsewhere. */
  readonly below: readonly Page[];
}

/** A list item that begins with a link. */
const ITEM = /^- \[(.+?)\]\(.+?\)/gm;

/** Each heading of the index becomes a section, and each list item below it becomes an entry. */
export function sectionsOf(pages: ReadonlyMap<string, Page>): Section[] {
  const byRoute = new Map([...pages.values()].map((page) => [page.route, page]));
  const index = pages.get('docs/README.md') as Page;
  const unlisted = new Set(pages.values());
  const take = (routes: readonly string[]) =>
    routes.flatMap((route) => byRoute.get(route) ?? []).filter((page) => unlisted.delete(page));
  const inFolder = (folder: string, first: readonly string[] = []) => [
    ...first,
    ...[...byRoute.keys()].filter((route) => route.startsWith(`${folder}/`)),
  ];

  const listed = index.text
    .split(/^## /m)
    .slice(1)
    .map((text) => ({
      title: text.slice(0, text.indexOf('\n')),
      items: [...text.matchAll(ITEM)].flatMap(([item, label = '']) =>
        take(linksIn(index, item)).map((page) => ({ label, page })),
      ),
    }));
  listed[0]?.items.push(...take([index.route]).map((page) => ({ label: 'All pages', page })));

  const entryOf = ({ label, page }: Omit<Entry, 'below'>): Entry => {
    const isIndex = /^docs\/.+\/index\.md$/.test(page.route);
    return { label, page, below: isIndex ? take(inFolder(dirname(page.route), linksIn(page))) : [] };
  };
  const sections = listed.map(({ title, items }) => ({ title, entries: items.map(entryOf) }));
  const others = take(inFolder('docs')).map((page) => entryOf({ label: page.title, page }));
  return [...sections, { title: 'Other pages', entries: others }].filter(({ entries }) => entries.length > 0);
}
