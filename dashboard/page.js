/** The main module of the dashboard. It polls the server every 1 or 2 seconds, and renders the responses. */

import { linkTo, viewAt } from './address.js';
import { BreakDialog } from './break-dialog.js';
import { Figures } from './charts.js';
import { byId, element, setText, show } from './dom.js';
import { showJobs } from './jobs.js';
import { lockParts } from './lock-page.js';
import { ROWS, showOverview, showPagination } from './overview.js';
import { setClock, updateTimes } from './running.js';
import { Server } from './server.js';
import { lockText } from './text.js';
import { actionFailureText, Trouble, troubleText } from './trouble.js';
import { onWarningClick } from './warnings.js';

/** @import { Job, LockPage, Overview } from './api.js' */

/** Time between two updates, in ms: for the overview, for the page of a lock, and for ages and countdowns. */
const OVERVIEW_MS = 2000;
const LOCK_MS = 1000;
const ANIMATION_MS = 200;
/** The search starts when the user has not typed for this time, in ms. */
const DEBOUNCE_MS = 250;

const errorBanner = byId('trouble', HTMLElement);
const authentication = byId('authentication', HTMLFormElement);
const token = byId('token', HTMLInputElement);
const forget = byId('forget', HTMLButtonElement);
const overview = byId('overview', HTMLElement);
const jobs = byId('jobs', HTMLElement);
const lockSection = byId('lock', HTMLElement);
const find = byId('find', HTMLInputElement);

const server = new Server();
const figures = new Figures(byId('figures', HTMLElement));
const dialog = new BreakDialog((name, grant) => server.breakLock(name, grant), report);

let view = viewAt(location.hash);
/** A link to the overview that the user saw last. The page of a lock shows this link. */
let overviewLink = linkTo({ ...view, lock: undefined });
let overviewScrollY = 0;
/** @type {Overview | undefined} */
let lastOverview;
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
  if (!document.hidden) timer = setTimeout(refresh, view.lock === undefined ? OVERVIEW_MS : LOCK_MS);
}

/**
 * @param {() => boolean} isLatest
 * @throws {Trouble} the first error
 */
async function fetchAndRender(isLatest) {
  // Send this request before the others, so that the server rejects and logs only one if it requires an access token.
  if (!knowsGuarantees) showGuarantees(await server.json('v1/guarantees'));
  const { lock, find: search, from } = view;
  if (lock !== undefined) {
    const page = await server.json(`v1/timeline?${new URLSearchParams({ lock })}`);
    const { job } = await server.json(`v1/lock?${new URLSearchParams({ name: lock })}`);
    if (isLatest()) showLock(page, job);
    return;
  }
  if (view.jobs) {
    const page = await server.json(`v1/overview/jobs?from=${from}&limit=${ROWS}`);
    if (!isLatest() || leaveMissingPage(page.found)) return;
    setClock(page.nowMs);
    reveal(jobs);
    showJobs(page);
    showPagination(byId('job-pages', HTMLElement), page.found, true, view);
    return;
  }
  const query = new URLSearchParams({ search, from: String(from), limit: String(ROWS) });
  const [summary, activity] = await Promise.allSettled([
    server.json(`v1/overview?${query}`),
    server.json('v1/activity'),
  ]);
  if (summary.status === 'rejected' && summary.reason.status === 403) throw summary.reason;
  if (isLatest() && summary.status === 'fulfilled') {
    if (leaveMissingPage(summary.value.found)) return;
    setClock(summary.value.nowMs);
    reveal(overview);
    showOverview(summary.value, view);
    lastOverview = summary.value;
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

/**
 * @param {LockPage} page
 * @param {Job | undefined} job
 */
function showLock(page, job) {
  setClock(page.nowMs);
  show(byId('lock-parts', HTMLElement), ...lockParts(page, job));
}

/** Shows the page for the current URL, with the data that it had last. The server's next response updates it. */
function showView() {
  const { lock } = view;
  lockSection.hidden = lock === undefined;
  overview.hidden = lock !== undefined || view.jobs || !loaded.has(overview);
  jobs.hidden = lock !== undefined || !view.jobs || !loaded.has(jobs);
  byId('to-locks', HTMLElement).ariaCurrent = view.jobs ? null : 'page';
  byId('to-jobs', HTMLElement).ariaCurrent = view.jobs ? 'page' : null;
  if (lock === undefined) {
    if (view.jobs) document.title = 'Jobs – Pawl';
    lockSection.replaceChildren();
    return;
  }
  document.title = `${lockText(lock)} – Pawl`;
  lockSection.replaceChildren(
    element(
      'a',
      { id: 'leave', class: 'leave', href: overviewLink },
      viewAt(overviewLink).jobs ? '← All jobs' : '← All locks',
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
  document.body.classList.toggle('old', isShown && (error.status <= 0 || error.status >= 500));
  forget.hidden = !server.hasToken || wantsToken;
  byId('footer', HTMLElement).hidden = !knowsGuarantees;
  if (wantsToken || error?.status === 403) clearData();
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
  loaded.clear();
  dialog.close();
  if (view.lock === undefined) document.title = 'Pawl';
  overview.hidden = true;
  jobs.hidden = true;
  byId('attention', HTMLElement).classList.remove('calm');
  setText(byId('attention-title', HTMLElement), 'Loading …');
  for (const id of [
    'lock-parts',
    'outcome',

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

find.addEventListener('input', () => {
  clearTimeout(timer);
  timer = setTimeout(() => {
    // Replace the history entry, so that the back button doesn't undo the search letter by letter.
    history.replaceState(null, '', linkTo({ find: find.value }));
    updateViewFromUrl();
    void refresh();
  }, DEBOUNCE_MS);
});

/** @returns {import('./address.js').View} the view before this one */
function updateViewFromUrl() {
  const before = view;
  view = viewAt(location.hash);
  if (view.lock === undefined) overviewLink = linkTo(view);
  if (document.activeElement !== find) find.value = view.find;
  return before;
}

window.addEventListener('hashchange', async () => {
  if (view.lock === undefined) overviewScrollY = scrollY;
  const before = updateViewFromUrl();
  showView();
  if (view.lock !== undefined) {
    scrollTo(0, 0);
    byId('lock-title', HTMLElement).focus();
  }
  await refresh();
  if (view.lock !== undefined) return;
  if (before.lock !== undefined) {
    scrollTo(0, overviewScrollY);
    const link = linkTo({ lock: before.lock });
    const links = [...(view.jobs ? jobs : overview).querySelectorAll('a')].filter(
      (each) => each.getAttribute('href') === link,
    );
    links.at(0)?.focus({ preventScroll: true });
  } else if (before.jobs === view.jobs && (before.from !== view.from || before.find !== view.find)) {
    const title = byId(view.jobs ? 'jobs-title' : 'locks-title', HTMLElement);
    title.scrollIntoView();
    title.focus({ preventScroll: true });
  }
});

document.addEventListener('keydown', (event) => {
  const isTyping = event.target instanceof HTMLInputElement;
  if (event.key === '/' && !isTyping && !overview.hidden) {
    event.preventDefault();
    find.focus();
  }
  // If a dialog is open, Escape closes only the dialog.
  if (event.key === 'Escape' && view.lock !== undefined && document.querySelector('dialog[open]') === null)
    location.hash = overviewLink;
});

/**
 * @param {string} name
 * @param {HTMLElement} button
 */
async function askToFinish(name, button) {
  const { token = '', slot, holder } = button.dataset;
  try {
    const asked = await server.requestFinish(name, { token, slot: Number(slot) });
    report(name, asked > 0 ? `You have asked ${holder} to finish.` : `${holder} no longer has the lock.`);
  } catch (error) {
    report(name, actionFailureText(`Asking ${holder} to finish`, error));
  }
}

/**
 * Says what came of a click. The text stays until the user leaves the page, because the holder may be gone by the next poll. It
 * also takes the focus, which must not pass to the next holder's buttons.
 *
 * @param {string} name of the lock
 * @param {string} text
 */
function report(name, text) {
  if (view.lock !== name || !authentication.hidden) return;
  const outcome = byId('outcome', HTMLElement);
  setText(outcome, text);
  outcome.focus({ preventScroll: true });
  void refresh();
}

document.addEventListener('click', async ({ target }) => {
  if (!(target instanceof HTMLElement)) return;
  onWarningClick(target);
  updateTimes();
  if (target.matches('.break') && view.lock !== undefined) dialog.open(view.lock, target);
  if (target.matches('.finish[aria-disabled="false"]') && view.lock !== undefined)
    await askToFinish(view.lock, target);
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

find.value = view.find;
showView();
setInterval(updateTimes, ANIMATION_MS);
void refresh();
