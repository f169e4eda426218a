import type { Section } from './navigation.ts';
import type { Page } from './pages.ts';

/** The text of `llms.txt`: what Pawl is, and a link to the Markdown of each page. */
export function llmsText(summary: string, sections: readonly Section[], siteUrl: string): string {
  const line = ({ title, route }: Page) => `- [${title}](${siteUrl}${route})\n`;
  const lists = sections.map(({ title, entries }) => {
    const pages = entries.flatMap(({ page, below }) => [page, ...below]);
    return `## ${title}\n\n${pages.map(line).join('')}`;
  });
  return [`# Pawl\n\n> ${summary}\n`, ...lists].join('\n');
}
