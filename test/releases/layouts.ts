/** The commit of each release whose stored data differs from that of the one before. Three builds have the version 0.1.0. */
export const COMMITS = {
  '4c317ed': '4c317ed',
  e9f8702: 'e9f8702',
  '811f433': '811f433e',
  '0.2.0': '1562bbfb',
  '0.3.0': 'c519c6a4',
  '0.4.0': '638dca69',
  '0.5.0': '736cbad6',
  '0.6.0': '13f8cbdb',
  '0.9.2': '0e5bfee9',
  '0.9.10': '4eff49df',
  '0.10.0': '019ebfce',
  '0.11.0': 'c8cc3238',
  '0.12.0': '4fd19428',
};

export type Layout = keyof typeof COMMITS;

/** All layouts, the oldest first. */
export const LAYOUTS = Object.keys(COMMITS) as Layout[];

export function layoutsSince(first: Layout): Layout[] {
  return LAYOUTS.slice(LAYOUTS.indexOf(first));
}
