import type { DefaultTheme } from 'vitepress';
import { LAB_LESSONS, LAB_LINK } from './lab.ts';
import type { Entry, Section } from './navigation.ts';

/** These pages matter only during an upgrade, so readers reach them from `docs/upgrading.md`. */
const LEFT_OUT = ['docs/reference/early-releases.md', 'docs/internals/first-releases.md'];

export function sidebarOf(sections: readonly Section[]): DefaultTheme.SidebarItem[] {
  const shown = sections
    .map(({ title, entries }) => ({
      title,
      entries: entries.filter(({ page }) => !LEFT_OUT.includes(page.path)),
    }))
    .filter(({ entries }) => entries.length > 0);
  return shown.map(({ title, entries }) => ({
    text: title,
    collapsed: title === 'Internals',
    items: entries.flatMap((entry) =>
      entry.page.route === LAB_LESSONS ? [groupOf(entry), LAB_LINK] : groupOf(entry),
    ),
  }));
}

function groupOf({ label, page, below }: Entry): DefaultTheme.SidebarItem {
  const items = below.map(({ title, route }) => itemOf(title, route));
  return { ...itemOf(label, page.route), ...(items.length > 0 && { collapsed: true, items }) };
}

function itemOf(label: string, route: string): DefaultTheme.SidebarItem {
  // The theme renders this text as HTML.
  return { text: label.replaceAll('`', '').replaceAll('<', '&lt;'), link: `/${route}` };
}
