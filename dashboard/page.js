/** The main module of the dashboard. It polls the server every 1 or 2 seconds, and renders the responses. */

import { linkTo, viewAt } from './address.js';
import { openBreakDialog, showSuccession } from './break-dialog.js';
import { Figures } from './charts.js';
import { guardButtons, noteUpdate } from './clicks.js';
import { byId, element, setText, show } from './dom.js';
import { openFinishDialog } from './finish-dialog.js';
import { followJob, openJobDialog } from './job-dialog.js';
import { showJobs } from './jobs.js';
import { lockParts } from './lock-page.js';
import { showOnce } from './once.js';
import { ROWS, showOverview, showPagination } from './overview.js';
import { queuePart } from './queue.js';
import { setClock, updateTimes } from './running.js';
import { Server } from './server.js';
import { openSettleDialog } from './settle-dialog.js';
import { lockText } from './text.js';
import { Trouble, troubleText } from './trouble.js';
import { onWarningClick, showStaleHeadline } from './warnings.js';

/** @import { LockPage, Overview } from './api.js' */

/** Time between two updates, in ms: for the overview, for the page of a lock, and for ages and countdowns. */
const OVERVIEW_MS = 2000;
const LOCK_MS = 1000;
const ANIMATION_MS = 200;
/** If the overview is this far behind its usual update, its headline is withdrawn. In ms. */
const MAX_LATE_MS = 15_000;
/** The search starts when the user has not typed for this time, in ms. */
const DEBOUNCE_MS = 250;

const errorBanner = byId('trouble', HTMLElement);
const authentication = byId('authentication', HTMLFormElement);
const token = byId('token', HTMLInputElement);
const forget = byId('forget', HTMLButtonElement);
const overview = byId('overview', HTMLElement);
const lockSection = byId('lock', HTMLElement);
/** The parts of each tab, and the title of the window while it shows that tab. */
const TABS = {
  locks: { section: overview, find: byId('find', HTMLInputElement), title: undefined },
  jobs: { section: byId('jobs', HTMLElement), find: byId('find-job', HTMLInputElement), title: 'Jobs' },
  once: {
    section: byId('once', HTMLElement),
    find: byId('find-run', HTMLInputElement),
    title: 'Runs of once',
  },
};

const server = new Server();
const figures = new Figures(byId('figures', HTMLElement));

let view = viewAt(location.hash);
/** A link to the overview that the user saw last. The page of a lock shows this link. */
let overviewLink = linkTo({ tab: view.tab });
let overviewScrollY = 0;
/** @type {Overview | undefined} */
let lastOverview;
/** When the page last got the overview. The browser's monotonic clock can stand still while a laptop sleeps. */
let overviewAtMs = Number.POSITIVE_INFINITY;
/** @type {LockPage | undefined} */
let shownLock;
/** @type {import('./queue.js').ReadQueue | undefined} */
let readQueue;
/** @type {DOMStringMap | undefined} the job and the action of a button in a list, until that job's page has loaded */
let advised;
/** The number of the latest refresh. Responses to earlier ones are ignored. */
let latestRefresh = 0;
/** @type {number | undefined} */
let timer;
let knowsGuarantees = false;
/** The tabs that have data, which stays visible as stale data during an outage. */
const loaded = new Set();

/** Updates the page now, and then regularly. */
async function refresh() {
  clearTimeout(timer);
  latestRefresh += 1;
  const thisRefresh = latestRefresh;
  /** @type {Trouble | undefined} */
  let failure;
  /** @type {string | undefined} */
  let problem;
  try {
    problem = await server.problem();
    // The other requests may now take until their timeout.
    if (problem !== undefined) showReadiness(false, `Not ready: ${problem}`);
    await fetchAndRender(() => thisRefresh === latestRefresh);
  } catch (error) {
    failure = error instanceof Trouble ? error : new Trouble(-1, String(error));
  }
  if (thisRefresh !== latestRefresh) return;
  if (problem === undefined) {
    const isReachable = failure?.status !== 0;
    showReadiness(isReachable, isReachable ? 'Connected' : 'Unreachable');
  }
  showError(failure);
  updateTimes();
  noteUpdate();
  const isHopeless = failure?.status === 400 || failure?.status === 431;
  if (!document.hidden && !isHopeless)
    timer = setTimeout(refresh, view.lock === undefined ? OVERVIEW_MS : LOCK_MS);
}

/**
 * @param {() => boolean} isLatest
 * @throws {Trouble} the first error
 */
async function fetchAndRender(isLatest) {
  // Send this request before the others, so that the server rejects and logs only one if it requires an access token.
  if (!knowsGuarantees) showGuarantees(await server.json('v1/guarantees'));
  const { lock, tab, find: search, from } = view;
  const query = new URLSearchParams({ search, from: String(from), limit: String(ROWS) });
  if (lock !== undefined) {
    const page = await server.json(`v1/timeline?${new URLSearchParams({ lock })}`);
    // This can take a read of the whole queue, so the polls don't repeat it.
    if (readQueue === undefined && (search !== '' || from > 0)) {
      const found = await server.json(`v1/lock/waiters?${query}&${new URLSearchParams({ name: lock })}`);
      if (isLatest()) readQueue = { ...found, readAtMs: page.nowMs };
    }
    if (isLatest()) showLock(page);
    return;
  }
  if (tab !== 'locks') {
    const page = await server.json(`${tab === 'jobs' ? 'v1/overview/jobs' : 'v1/once'}?${query}`);
    if (!isLatest() || leaveMissingPage(page.found)) return;
    setClock(page.nowMs);
    reveal(TABS[tab].section);
    (tab === 'jobs' ? showJobs : showOnce)(page, search);
    showPagination(byId(tab === 'jobs' ? 'job-pages' : 'once-pages', HTMLElement), page.found, true, view);
    return;
  }
  const [summary, activity] = await Promise.allSettled([
    Promise.all([server.json(`v1/overview?${query}`), server.json('v1/once?limit=1')]),
    server.json('v1/activity'),
  ]);
  if (summary.status === 'rejected' && summary.reason.status === 403) throw summary.reason;
  if (isLatest() && summary.status === 'fulfilled') {
    const [page, once] = summary.value;
    if (leaveMissingPage(page.found)) return;
    setClock(page.nowMs);
    reveal(overview);
    showOverview(page, once, view);
    lastOverview = page;
    overviewAtMs = Date.now();
  }
  // The server can report its activity even if it cannot reach its store.
  if (isLatest() && activity.status === 'fulfilled') {
    reveal(overview);
    figures.show(activity.value, lastOverview);
  }
  for (const each of [summary, activity]) if (each.status === 'rejected') throw each.reason;
}

/** @param {HTMLElement} tab */
function reveal(tab) {
  tab.hidden = false;
  loaded.add(tab);
}

/**
 * Goes to the last page if the link is from a time when there were more rows.
 *
 * @param {number} found
 * @returns {boolean} whether it did
 */
function leaveMissingPage(found) {
  if (view.from === 0 || view.from < found) return false;
  location.replace(linkTo({ ...view, from: Math.max(0, Math.ceil(found / ROWS) - 1) * ROWS }));
  return true;
}

/** @param {LockPage} page */
function showLock(page) {
  shownLock = page;
  setClock(page.nowMs);
  // The store keeps no trace of a removed job, so the history entry remembers it across a reload.
  if (page.job !== undefined && !history.state?.wasJob)
    history.replaceState({ ...history.state, wasJob: true }, '');
  const queue = queuePart(page, view, readQueue);
  show(byId('lock-parts', HTMLElement), ...lockParts(page, queue, history.state?.wasJob === true));
  showSuccession(page);
  followJob(page);
  if (advised?.job === page.lock.name) openJobDialog(server, page, advised.action, reporter());
  advised = undefined;
}

/** Shows the page for the current URL, with the data that it had last. The server's next response updates it. */
function showView() {
  const { lock } = view;
  lockSection.hidden = lock === undefined;
  for (const [tab, { section }] of Object.entries(TABS)) {
    section.hidden = lock !== undefined || tab !== view.tab || !loaded.has(section);
    byId(`to-${tab}`, HTMLElement).ariaCurrent = tab === viewAt(overviewLink).tab ? 'page' : null;
  }
  if (lock === undefined) {
    const { title } = TABS[view.tab];
    if (title !== undefined) document.title = `${title} – Pawl`;
    lockSection.replaceChildren();
    return;
  }
  document.title = `${lockText(lock)} – Pawl`;
  lockSection.replaceChildren(
    element(
      'a',
      { id: 'leave', class: 'leave', href: overviewLink },
      viewAt(overviewLink).tab === 'jobs' ? '← All jobs' : '← All locks',
    ),
    element(
      'h1',
      { id: 'lock-title', class: 'lock-title', tabindex: '-1' },
      element('bdi', {}, ...breakable(lockText(lock))),
    ),
    element('p', { id: 'outcome', class: 'outcome', role: 'status', tabindex: '-1' }),
    element('div', { id: 'lock-parts', class: 'lock-parts' }),
  );
}

/**
 * Lets a long name break after a punctuation mark, not within a word.
 *
 * @param {string} name
 */
function breakable(name) {
  return name.split(/(?<=[/:._-])/).flatMap((part) => [part, element('wbr')]);
}

/** @param {Record<string, unknown>} guarantees */
function showGuarantees(guarantees) {
  knowsGuarantees = true;
  const { engine, durable, mutualExclusion, survives, expiryDecidedBy, tokensRestOn, wakeUp } = guarantees;
  setText(byId('server', HTMLElement), `${location.host} · store: ${engine}`);
  /** @type {[string, unknown][]} */
  const entries = [
    ['Mutual exclusion', mutualExclusion === 'yes' ? 'yes' : 'depends on clocks'],
    ['Durable grants', durable === true ? 'yes' : 'no'],
    ['Survives', survives],
    ['Expiry is decided by', expiryDecidedBy],
    ['Tokens come from', tokensRestOn],
    ['Waiters are woken by', wakeUp],
    ['Shortest TTL', `${guarantees.minTtlMs} ms`],
    ['Expiry is detected within', `${guarantees.sweepMs} ms`],
  ];
  const parts = entries.map(([term, value]) =>
    element('div', {}, element('dt', {}, term), element('dd', {}, String(value))),
  );
  show(byId('guarantees', HTMLElement), ...parts);
}

/**
 * @param {boolean} isReady
 * @param {string} text
 */
function showReadiness(isReady, text) {
  const ready = byId('ready', HTMLElement);
  ready.dataset.ready = isReady ? 'yes' : 'no';
  setText(ready, text);
}

/** @param {Trouble | undefined} error */
function showError(error) {
  const wantsToken = error?.status === 401;
  const isShown = error !== undefined && !wantsToken;
  setText(errorBanner, isShown ? troubleText(error, server.hasToken) : '');
  errorBanner.hidden = !isShown;
  document.body.classList.toggle('old', isShown);
  forget.hidden = !server.hasToken || wantsToken;
  byId('footer', HTMLElement).hidden = !knowsGuarantees;
  if (wantsToken || error?.status === 403) clearData();
  else if (isShown && !overview.hidden) showStaleHeadline();
  if (wantsToken) {
    setText(byId('server', HTMLElement), '');
    setText(byId('why', HTMLElement), troubleText(error, server.hasToken));
    if (authentication.hidden) queueMicrotask(() => token.focus());
  }
  authentication.hidden = !wantsToken;
}

/** Removes everything that an earlier access token could see. */
function clearData() {
  lastOverview = undefined;
  overviewAtMs = Number.POSITIVE_INFINITY;
  readQueue = undefined;
  loaded.clear();
  for (const dialog of document.querySelectorAll('dialog')) dialog.close();
  if (view.lock === undefined) document.title = 'Pawl';
  for (const { section } of Object.values(TABS)) section.hidden = true;
  byId('attention', HTMLElement).classList.remove('calm');
  setText(byId('attention-title', HTMLElement), 'Loading …');
  for (const id of [
    'lock-parts',
    'outcome',
    'once-outcome',
    'once-rows',
    'once-note',
    'found-jobs',
    'summary',
    'reasons',
    'groups',
    'rows',
    'job-rows',
  ])
    document.getElementById(id)?.replaceChildren();
}

/** @param {string} text */
function useToken(text) {
  clearData();
  server.use(text);
  token.value = '';
  knowsGuarantees = false;
  void refresh();
}

authentication.addEventListener('submit', (event) => {
  event.preventDefault();
  useToken(token.value.trim());
});
token.addEventListener('input', () => {
  const isText = /^[\x21-\x7e]*$/.test(token.value.trim());
  token.setCustomValidity(isText ? '' : 'An access token contains only ASCII characters, and no spaces.');
});
forget.addEventListener('click', () => useToken(''));

document.addEventListener(
  'input',
  ({ target }) => {
    if (!(target instanceof HTMLInputElement && target.matches('.find'))) return;
    const link = linkTo({ ...view, find: target.value, from: 0 });
    clearTimeout(timer);
    timer = setTimeout(() => {
      // Replace the history entry, so that the back button doesn't undo the search letter by letter.
      history.replaceState(history.state, '', link);
      updateViewFromUrl();
      void refresh();
    }, DEBOUNCE_MS);
  },
  { capture: true },
);

/** @returns {import('./address.js').View} the view before this one */
function updateViewFromUrl() {
  const before = view;
  view = viewAt(location.hash);
  readQueue = undefined;
  if (view.lock === undefined) {
    advised = undefined;
    overviewLink = linkTo(view);
    const { find } = TABS[view.tab];
    if (document.activeElement !== find) find.value = view.find;
  } else {
    // The history entry remembers where the user came from, which a reload or the back button would otherwise lose.
    overviewLink = history.state?.overviewLink ?? overviewLink;
    history.replaceState({ ...history.state, overviewLink }, '');
  }
  return before;
}

window.addEventListener('hashchange', async () => {
  if (view.lock === undefined) overviewScrollY = scrollY;
  const before = updateViewFromUrl();
  if (before.tab === 'once' && view.tab !== 'once') setText(byId('once-outcome', HTMLElement), '');
  showView();
  if (view.lock !== undefined) {
    scrollTo(0, 0);
    byId('lock-title', HTMLElement).focus();
  }
  await refresh();
  if (view.lock !== undefined) {
    if (before.lock === view.lock) document.getElementById('waiters-title')?.focus();
  } else if (before.lock !== undefined) {
    scrollTo(0, overviewScrollY);
    const link = linkTo({ lock: before.lock });
    const links = [...TABS[view.tab].section.querySelectorAll('a')].filter(
      (each) => each.getAttribute('href') === link,
    );
    links.at(0)?.focus({ preventScroll: true });
  } else if (before.tab === view.tab && (before.from !== view.from || before.find !== view.find)) {
    const title = byId(`${view.tab}-title`, HTMLElement);
    title.scrollIntoView();
    title.focus({ preventScroll: true });
  }
});

document.addEventListener('keydown', (event) => {
  // A dialog gets all keys. Escape only closes it, and its result may contain a slash.
  if (document.querySelector('dialog[open]') !== null) return;
  const { section, find } = TABS[view.tab];
  if (event.key === '/' && !(event.target instanceof HTMLInputElement) && !section.hidden) {
    event.preventDefault();
    find.focus();
  }
  // In a search field, Escape clears the text.
  const isSearching = event.target instanceof HTMLInputElement && event.target.value !== '';
  if (event.key === 'Escape' && view.lock !== undefined && !isSearching) location.hash = overviewLink;
});

/**
 * Returns a function that says what came of an action in the current view. The text stays until the user leaves the page, because
 * its subject may be gone by the next poll. It also takes the focus, which must not pass to the buttons of the next holder or run.
 *
 * @returns {(text: string) => void}
 */
function reporter() {
  const { lock } = view;
  return (text) => {
    if (view.lock !== lock || !authentication.hidden) return;
    const outcome = byId(lock === undefined ? 'once-outcome' : 'outcome', HTMLElement);
    setText(outcome, text);
    outcome.focus({ preventScroll: true });
    void refresh();
  };
}

document.addEventListener('click', async ({ target }) => {
  if (!(target instanceof HTMLElement)) return;
  onWarningClick(target);
  updateTimes();
  noteUpdate();
  if (target.matches('.operate') && shownLock !== undefined)
    openJobDialog(server, shownLock, target.dataset.action, reporter());
  if (target.matches('.advised')) {
    advised = { ...target.dataset };
    location.hash = linkTo({ lock: advised.job });
  }
  if (target.matches('.settle')) openSettleDialog(server, target, reporter());
  if (target.matches('.break') && view.lock !== undefined)
    openBreakDialog(server, view.lock, target, reporter());
  if (target.matches('.finish[aria-disabled="false"]') && view.lock !== undefined)
    openFinishDialog(server, view.lock, target, reporter());
  if (target.id === 'reread') {
    readQueue = undefined;
    void refresh();
  }
  if (target.id !== 'copy') return;
  const command = byId('command', HTMLElement);
  getSelection()?.selectAllChildren(command);
  // A page without HTTPS may not copy to the clipboard. Then the command is only selected, and the user can copy it.
  await navigator.clipboard?.writeText(command.textContent);
  setText(target, navigator.clipboard === undefined ? 'Selected' : 'Copied');
});

document.addEventListener('visibilitychange', () => {
  if (!document.hidden) void refresh();
});

guardButtons();
updateViewFromUrl();
showView();
setInterval(() => {
  updateTimes();
  // A page in the background doesn't poll, and keeps its last title.
  const isShown = !overview.hidden && !document.hidden;
  if (isShown && Date.now() - overviewAtMs > OVERVIEW_MS + MAX_LATE_MS) showStaleHeadline();
}, ANIMATION_MS);
void refresh();
