/** The URL's fragment determines what the page shows, so that links can be shared and the back button works. */

/**
 * @typedef {object} View
 * @property {string | undefined} lock the lock to show; `undefined` for the overview
 * @property {'locks' | 'jobs' | 'once'} tab
 * @property {string} find the text in the search field of the tab, or of the lock's queue
 * @property {number} from how many rows to skip
 */

/**
 * @param {string} hash the part of the URL from the `#` on
 * @returns {View}
 */
export function viewAt(hash) {
  const fields = new URLSearchParams(hash.slice(1));
  const from = Number(fields.get('from') ?? 0);
  const tab = fields.get('view');
  return {
    lock: fields.get('lock') || undefined,
    tab: tab === 'jobs' || tab === 'once' ? tab : 'locks',
    find: fields.get('find') ?? '',
    from: Number.isSafeInteger(from) && from > 0 ? from : 0,
  };
}

/**
 * @param {Partial<View>} view
 * @returns {string} a link to this view. It begins with `#`.
 */
export function linkTo({ lock, tab = 'locks', find = '', from = 0 }) {
  const fields = new URLSearchParams();
  if (lock !== undefined) fields.set('lock', lock);
  if (tab !== 'locks') fields.set('view', tab);
  if (find !== '') fields.set('find', find);
  if (from > 0) fields.set('from', String(from));
  return `#${fields.size === 0 ? 'all' : fields}`;
}
