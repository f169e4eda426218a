/** Adds the lab's interactive page to the site. It exists only there, so the Markdown can't link to it. */
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { MarkdownRenderer } from 'vitepress';

export const LAB_INDEX = 'docs/lab/index.md';
const PAGES_WITH_BUTTON = ['index.md', LAB_INDEX, 'docs/lab/lessons.md'];

export const LAB_LINK = { text: 'Interactive lab', link: '/lab.html' };

/** Writes the lab's page into `folder`, with a link back to the site's home page. */
export function writeLab(root: string, folder: string): void {
  const command = join(root, 'packages/lab/bin/pawl-lab.js');
  const file = join(folder, LAB_LINK.link);
  execFileSync(process.execPath, [command, 'page', '--out', file]);
  const backLink = '<nav><a href="./">← Pawl documentation</a></nav>';
  writeFileSync(file, readFileSync(file, 'utf8').replace('<h1>', `${backLink}<h1>`));
}

/** Puts a button that opens the lab after the title of the home page and of the lab's pages. */
export function linkToLab(markdown: MarkdownRenderer, base: string): void {
  markdown.core.ruler.push('lab-link', ({ tokens, env, Token }) => {
    const titleEnd = tokens.findIndex(({ type }) => type === 'heading_close');
    if (titleEnd === -1 || !PAGES_WITH_BUTTON.includes(env.relativePath)) return;
    const link = `<a href="${base}${LAB_LINK.link.slice(1)}">`;
    const button = new Token('html_block', '', 0);
    button.content = `<div class="lab-link">${link}Interactive lab: why a lock is not enough</a></div>\n`;
    tokens.splice(titleEnd + 1, 0, button);
  });
}
