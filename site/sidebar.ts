import type { DefaultTheme } from 'vitepress';
import { LAB_INDEX, LAB_LINK } from './lab.ts';
import type { Entry, Section } from './navigation.ts';

export function sidebarOf(sections: readonly Section[]): DefaultTheme.SidebarItem[] {
  return sections.map(({ title, entries }) => ({
    text: title,
    collapsed: title === 'Internals',
    items: entries.flatMap((entry) =>
      entry.page.route === LAB_INDEX ? [groupOf(entry), LAB_LINK] : groupOf(entry),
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
