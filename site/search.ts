/**
 * Configures the search so that guides come first. VitePress sends the functions in `miniSearch` to the browser
 * as source text, so they can't use anything that is declared outside them.
 */
import type { DefaultTheme } from 'vitepress';
import type { Page } from './pages.ts';

export function searchOptions(pages: Iterable<Page>): DefaultTheme.LocalSearchOptions {
  // Source files and folder listings are pages only so that links to them work.
  const searchable = new Set([...pages].filter(({ path }) => path.endsWith('.md')).map(({ route }) => route));
  return {
    detailedView: true,
    _render(text, env, markdown) {
      if (!searchable.has(env.relativePath)) return '';
      // VitePress strips the tags, which would join a tab's label or a block's language to the next word.
      return markdown.render(text, env).replace(/<\/label>|<span class="lang">.*?<\/span>/g, ' ');
    },
    miniSearch: {
      options: {
        // The default also splits at underscores, so `PAWL_LEASE_LOST` would match any page about leases.
        tokenize: (text) => text.split(/[^\p{L}\p{N}_]+/u),
        // An identifier is indexed both whole and by its words. Dropping a final s makes plurals match.
        processTerm: (term) =>
          [...new Set([term, ...term.split(/_|(?<=[a-z])(?=[A-Z])/)])]
            .filter((word) => word !== '')
            .map((word) => word.toLowerCase().replace(/(?<=\w{2}[^s])s$/, '')),
      },
      searchOptions: {
        processTerm: (term) => term.toLowerCase().replace(/(?<=\w{2}[^s])s$/, ''),
        prefix: (term) => term.length > 2,
        // A short word or an error code with one letter changed is usually a different one, not a typo.
        fuzzy: (term) => (term.length < 6 || term.includes('_') ? false : term.length < 10 ? 1 : 2),
        boost: { title: 4, text: 2, titles: 0.5 },
        boostDocument: (id, _term, section) => {
          const weights: [RegExp, number][] = [
            [/\/CHANGELOG\.html|\/internals\/decisions\//, 0.15],
            [/\/(ARCHITECTURE|CONTRIBUTING)\.html|\/(docs\/internals|test)\//, 0.2],
            [/\/docs\/reference\/api\//, 0.2],
            [/\/(examples|packages|docs\/lab)\/|\/docs\/#/, 0.4],
            [/\/docs\/(reference\/|comparison)/, 0.6],
            [/\/docs\/(tasks\/|troubleshooting)/, 1.3],
          ];
          const weight = weights.find(([pattern]) => pattern.test(id))?.[1] ?? 1;
          // The title and the introduction say what the whole page is about.
          const isIntroduction = Array.isArray(section?.titles) && section.titles.length === 0;
          return isIntroduction ? weight * 1.5 : weight;
        },
      },
    },
  };
}
