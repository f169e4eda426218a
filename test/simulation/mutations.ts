/**
 * Checks that the simulation finds defects. It runs the simulation once for each defect, with that defect planted in the
 * sources. `npm run sim:mutations` exits with 1 if a defect is not found within a minute. `-- TEXT` only tries the defects whose
 * description contains the text, and `-- recipes` those of the recipes.
 */
import { spawn } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { OF_THE_OPERATIONS } from './operation-mutations.ts';
import type { Mutation } from './plant.ts';
import { OF_THE_RECIPES } from './recipes/mutations.ts';

const OF_THE_LOCKS: readonly Mutation[] = [
  {
    defect: 'the fence accepts lower tokens',
    file: 'fences/bearer.ts',
    from: 'token < highest',
    to: 'token < 0n',
  },
  {
    defect: 'the fence refuses an equal token',
    file: 'fences/bearer.ts',
    from: 'token < highest',
    to: 'token <= highest',
  },
  {
    defect: 'there is always room',
    file: 'core/holders.ts',
    from: 'if (lock.holders.length === 0) return true;',
    to: 'if (lock.holders.length >= 0) return true;',
  },
  {
    defect: 'a holder is told from others by its session alone',
    file: 'core/holders.ts',
    from: 'holder.session === id.session && holder.request === id.request',
    to: 'holder.session === id.session',
  },
  {
    defect: 'all permits are slot 0',
    file: 'core/holders.ts',
    from: 'while (taken.has(slot)) slot += 1;',
    to: '',
  },
  {
    defect: "a request for a permit counts against the latest holder's limit",
    file: 'core/holders.ts',
    from: 'return lock.holders.length < permits;',
    to: 'return lock.holders.length < lock.permits;',
  },
  {
    defect: 'a waiter forgets its limit',
    file: 'core/acquire.ts',
    from: 'permits: permits ?? undefined,',
    to: '',
  },
  {
    defect: 'shared holders of one run have tokens of their own',
    file: 'core/holders.ts',
    from: 'joinsSharedLock ? first.token : undefined',
    to: 'joinsSharedLock ? undefined : undefined',
  },
  {
    defect: 'an acquire that is repeated after its grant is a new one',
    file: 'core/acquire.ts',
    from: 'if (stored !== null) return handleRetry(draft, command, stored);',
    to: "if (stored !== null && stored.state !== 'held') return handleRetry(draft, command, stored);",
  },
  {
    defect: 'a write does not depend on the versions of its locks',
    file: 'core/draft.ts',
    from: 'version } = lock;\n      conditions.push({ key, version });',
    to: 'version } = lock;',
  },
  {
    defect: 'the short way releases a lock that has waiters',
    file: 'core/fast-path.ts',
    from: 'lock.waiting > 0',
    to: 'false',
  },
  {
    defect: 'sessions need not be alive',
    file: 'core/draft.ts',
    from: 'alive: [...this.#alive]',
    to: 'alive: []',
  },
  {
    defect: 'a later write of a record changes its tokens',
    file: 'core/records.ts',
    from: 'token: holder.token === undefined ? version : readToken(key, holder.token),',
    to: 'token: holder.token === undefined ? version : readToken(key, String(version)),',
  },
  {
    defect: 'a cancelled acquire stays in the queue',
    file: 'core/leave.ts',
    from: "withdraw(draft, command, stored);\n  return { kind: 'cancelled', was",
    to: "draft.deleteRequest(command);\n  return { kind: 'cancelled', was",
  },
  {
    defect: 'nobody cleans up after ended sessions',
    file: 'node/session-cleanup.ts',
    from: 'const cleanup = this.#removeRequests(session, ',
    to: 'const cleanup = (async () => {})(session, ',
  },
  {
    defect: 'waiters do not poll, so lost messages stay unnoticed',
    file: 'node/waiting-room.ts',
    from: 'setTimer(delayMs,',
    to: 'setTimer(delayMs * 1e6,',
  },
  {
    defect: 'the deadline counts from the reply to a renewal',
    file: 'leases/sessions/session.ts',
    from: 'this.#renewedAt = sentAt;',
    to: 'this.#renewedAt = now(clock);',
  },
  {
    defect: 'the deadline counts by the monotonic clock alone',
    file: 'leases/sessions/deadline.ts',
    from: 'clock.wallMs() - then.wallMs,\n    clock.sinceBootMs() - then.sinceBootMs,',
    to: '',
  },
  {
    defect: 'assertHeld trusts a timer to notice the deadline',
    file: 'leases/requests/request.ts',
    from: 'this.session.checkDeadline();',
    to: '{}',
  },
  {
    defect: 'an acquire that failed leaves behind what it asked for',
    file: 'leases/requests/request-state.ts',
    from: "CANCEL,\n    { kind: 'rejectAfterCancel', error },",
    to: "{ kind: 'rejectAfterCancel', error },",
  },
  {
    defect: 'a release does not let the next in, and nobody looks',
    file: 'core/leave.ts',
    from: 'command);\n    replaceHolder(lock, command);',
    to: 'command);',
  },
  {
    defect: 'a request to finish is lost with its message',
    file: 'core/finish.ts',
    from: 'draft.putRequest(command, { ...stored, finishRequested: true });',
    to: '',
  },
  {
    defect: 'a request to finish reaches a later holder',
    file: 'node/finish-requests.ts',
    from: 'holderToken !== (token ?? holderToken) ||',
    to: '',
  },
  {
    defect: 'a renewal gives back nothing that its client does not know',
    file: 'leases/sessions/session.ts',
    from: 'if (this.#requests.has(request)) continue;',
    to: 'continue;',
  },
  {
    defect: 'a place in a queue that the store lost is not asked for again',
    file: 'leases/sessions/session.ts',
    from: "stored.get(request.id.request)?.state !== 'waiting') request.dispatch({ kind: 'outOfSync' });",
    to: "stored.get(request.id.request)?.state !== 'waiting') {}",
  },
  {
    defect: 'a renewal that is due already is forgotten',
    file: 'leases/sessions/session.ts',
    from: 'Math.max(0, Math.min(this.#renewalDueInMs(), nextStopMs, MAX_TICK_MS))',
    to: 'Math.min(...[this.#renewalDueInMs(), nextStopMs].filter((ms) => ms > 0), MAX_TICK_MS)',
  },
  {
    defect: 'an expired holder holds until a node cleans up after it',
    file: 'core/holders.ts',
    from: 'if (lock.holders.some((holder) => ended.has(holder.session))) replaceExpired(draft, lock);',
    to: 'if (lock.holders.length === 0) replaceExpired(draft, lock);',
  },
  {
    defect: 'an outcome may rest on a holder whose session has ended',
    file: 'core/draft.ts',
    from: 'for (const { session } of others) {',
    to: 'for (const { session } of []) {',
  },
  {
    defect: 'a lock-delay has no session',
    file: 'node/lock-node.ts',
    from: 'if (call.lockDelayMs === 0)',
    to: 'if (call.lockDelayMs >= 0)',
  },
  {
    defect: 'the session of a lock-delay is not renewed',
    file: 'node/renewals.ts',
    from: 'if (delaySessions.length > 0) await this.#engine.keepAlive(delaySessions);',
    to: '',
  },
  {
    defect: 'a store that lost writes uses their versions again',
    file: 'engines/memory/store.ts',
    from: 'this.#version += FAILOVER_JUMP;',
    to: 'this.#version = entries.reduce((highest, { version }) => (version > highest ? version : highest), 0n);',
  },
  {
    defect: 'a release of some locks of a request forgets the rest',
    file: 'core/leave.ts',
    from: 'if (rest.length > 0) draft.putRequest(command, { ...stored, locks: rest });\n  else finish(',
    to: 'finish(',
  },
  {
    defect: 'an ended session is told to one node only, which may die',
    file: 'engines/memory/store.ts',
    from: 'this.#ended.set(id, nowMs + CLEAN_UP_MS)',
    to: 'this.#ended.set(id, Infinity)',
  },
  {
    defect: 'a node claims a lock again and again, without a pause',
    file: 'node/lock-node.ts',
    from: "else if (outcome.kind !== 'queued') this.#waitingRoom",
    to: "else if (outcome.kind === 'queued') this.#claim(waiter);\n      else this.#waitingRoom",
  },
  {
    defect: 'the cancel at the end of a wait releases a grant that its client uses',
    file: 'node/cancels.ts',
    from: 'keepGrant: true }',
    to: 'keepGrant: false }',
  },
];

const OF_THE_SCHEDULES: readonly Mutation[] = [
  {
    defect: 'a run starts although its grant came after the next tick was due',
    file: 'recipes/jobs/every/tick-runner.ts',
    from: 'const GRACE_MS = 5000;',
    to: 'const GRACE_MS = 1e9;',
  },
  {
    defect: 'catchUpMs skips to the latest tick',
    file: 'core/jobs/owed.ts',
    from: 'catchUpMs === undefined ? latestTick(',
    to: 'true ? latestTick(',
  },
  {
    defect: 'a changed schedule owes the ticks from before its deployment',
    file: 'core/jobs/owed.ts',
    from: '(plainMs === nextMs ||',
    to: '(true ||',
  },
  {
    defect: "a lost run with 'skip' leaves its tick open",
    file: 'core/jobs/transition.ts',
    from: 'let cursor = cursorOf(job);',
    to: 'let cursor = job.cursor;',
  },
  {
    defect: "a failed run with 'repeat' settles its tick",
    file: 'core/jobs/transition.ts',
    from: "doneMs !== undefined || outcome === 'succeeded'",
    to: 'true',
  },
  {
    defect: 'a move is accepted although a tick has settled since its read',
    file: 'core/jobs/transition.ts',
    from: 'function isCurrent(',
    to: 'const isCurrent = () => true;\nfunction unused(',
  },
];

const OF_THE_LOSSES: readonly Mutation[] = [
  {
    defect: 'a restart is taken for the flush of a test',
    file: 'engines/redis/loss-witness.ts',
    from: '!isSameServer || !this.#isTest(emptied)',
    to: '!this.#isTest(emptied)',
  },
  {
    defect: 'every flush is taken for that of a test',
    file: 'engines/redis/loss-witness.ts',
    from: '!isSameServer || !this.#isTest(emptied)',
    to: '!isSameServer',
  },
  {
    defect: 'a session is used before the store is suspended',
    file: 'engines/redis/loss-witness.ts',
    from: 'await this.#suspend(longestTtlMs, isSameServer);',
    to: 'this.#suspend(longestTtlMs, isSameServer).catch(() => {});',
  },
  {
    defect: 'a suspension only covers the TTLs of the new store',
    file: 'engines/redis/loss-witness.ts',
    from: 'this.#suspend(longestTtlMs,',
    to: 'this.#suspend(life.longestTtlMs,',
  },
  {
    defect: 'a suspended store grants a lock to a session that it has kept',
    file: 'engines/redis/life.ts',
    from: 'puts.some(({ key, value }) =>',
    to: 'puts.every(({ key, value }) =>',
  },
];

/** `only` says which simulation finds the defect. Default: that of the locks. */
export const MUTATIONS: readonly (Mutation & {
  readonly only?: 'recipes' | 'schedules' | 'operations' | 'losses';
})[] = [
  ...OF_THE_LOCKS,
  ...OF_THE_RECIPES.map((mutation) => ({ ...mutation, only: 'recipes' as const })),
  ...OF_THE_SCHEDULES.map((mutation) => ({ ...mutation, only: 'schedules' as const })),
  ...OF_THE_OPERATIONS.map((mutation) => ({ ...mutation, only: 'operations' as const })),
  ...OF_THE_LOSSES.map((mutation) => ({ ...mutation, only: 'losses' as const })),
];

/** @returns what the simulation printed when it found the defect, or `undefined` if it did not. */
function findMutation({ defect, only = 'locks' }: (typeof MUTATIONS)[number]): Promise<string | undefined> {
  const main = fileURLToPath(new URL('main.ts', import.meta.url));
  // The seeds are always the same, so that the result depends neither on luck nor on the machine's speed.
  const options = ['--runs', '1000', '--from', '1', '--only', only, '--mutant', defect];
  return new Promise((resolve, reject) => {
    const child = spawn(process.execPath, [main, ...options], {
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    let said = '';
    child.stdout.on('data', (chunk) => {
      said += chunk;
      // The simulation has found the defect. It would now search for a run with fewer faults, which is not needed here.
      if (said.includes('breaks a promise') && said.split('\n').length > 2) child.kill('SIGKILL');
    });
    child.stderr.on('data', (chunk) => {
      said += chunk;
    });
    child.on('close', (code) => {
      if (code === 0) resolve(undefined);
      else if (said.includes('breaks a promise')) resolve(said.split('\n').slice(0, 2).join(' '));
      else reject(new Error(`The simulation crashed: ${said}`));
    });
  });
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  let missed = 0;
  const wanted = process.argv[2] ?? '';
  for (const mutation of MUTATIONS.filter(({ defect, only = 'locks' }) =>
    `${only} ${defect}`.includes(wanted),
  )) {
    const startedAt = performance.now();
    const found = await findMutation(mutation);
    const took = ((performance.now() - startedAt) / 1000).toFixed(1);
    console.log(`${found === undefined ? 'MISSED' : 'found '} ${took.padStart(6)} s  ${mutation.defect}`);
    if (found === undefined) missed += 1;
    else console.log(`                 ${found.slice(0, 160)}`);
  }
  console.log(`${missed} were missed.`);
  process.exit(missed === 0 ? 0 : 1);
}
