import { InvalidArgumentError, NotHeldError, SessionEndedError } from '../../errors/index.ts';
import { DEFAULT_TTL_MS } from '../../leases/options.ts';
import { LONGEST_PAGE } from '../../protocol/arguments.ts';
import {
  type AnswerOf,
  acquireOptions,
  askedLock,
  CALLS,
  doneTickMs,
  grantFields,
  guarantees,
  id,
  type LockCall,
  lockState,
  lockType,
  page,
  resetJobAnswer,
  storedRequest,
} from '../../protocol/calls.ts';
import * as k from '../../protocol/codecs.ts';
import { askedTick, result, tickOfAsked, time } from '../../protocol/jobs.ts';
import type { ServerContext } from '../context.ts';
import { activityView, jobsPage, lockPage, overviewPage } from '../overview/answers.ts';
import type { Principal } from '../principal.ts';
import { DASHBOARD_HEADERS, dashboardFile } from './dashboard.ts';
import type { Exchange } from './exchange.ts';
import type { FixedLeases } from './fixed-leases.ts';
import type { Health } from './health.ts';
import type { LongPolls } from './long-polls.ts';
import { openapi } from './openapi.ts';
import { notFound } from './problem.ts';
import type { Watches } from './watches.ts';

/** A request to a route. Its fields and the client's identity were already checked. */
export interface Asked<F> {
  /** Values from the path, the query and the body. */
  readonly fields: k.Values<F>;
  readonly principal: Principal;
  readonly exchange: Exchange;
  ask<C extends LockCall>(call: C): Promise<AnswerOf<C['method']>>;
}

/** One HTTP route. The router uses these objects to answer requests. `/openapi.json` describes them to users. */
export interface Route {
  readonly method: string;
  /** The path, in which `{…}` stands for any value, such as `/v1/locks/{name}`. */
  readonly path: string;
  readonly parts: readonly string[];
  readonly summary: string;
  readonly description?: string | undefined;
  readonly fields: k.Fields;
  /** The content type of the answer. */
  readonly type: string;
  /** Describes the JSON that `serve` returns. If this is missing, `serve` sends the answer itself. */
  readonly answer?: k.Codec<unknown> | undefined;
  /** Whether everybody may use this route, without authentication. */
  readonly isOpen: boolean;
  serve(asked: Asked<k.Fields>): unknown;
}

/** @param at the method and the path, for example `GET /v1/locks`. */
function route<const F extends k.Fields, A>(
  at: string,
  summary: string,
  of: {
    readonly description?: string;
    readonly fields?: F;
    readonly answer: k.Codec<A> | string;
    readonly isOpen?: boolean;
    serve(asked: Asked<F>): A | Promise<A>;
  },
): Route {
  const [method = '', path = ''] = at.split(' ');
  const { description, fields = {}, answer, isOpen = false } = of;
  const type = typeof answer === 'string' ? { type: answer } : { type: 'application/json', answer };
  const serve = (asked: Asked<k.Fields>) => of.serve(asked as unknown as Asked<F>);
  return {
    method,
    path,
    parts: path.split('/').slice(1),
    summary,
    description,
    fields,
    ...type,
    isOpen,
    serve,
  };
}

const yes = k.oneOf(true);

const endsAtMs = k.described(
  'Without a session of your own: when the lease ends, in ms since 1970 by the clock of the server.',
  k.optional(time),
);
/**
 * The answer of an acquire. To release the lock, the client can send this answer back unchanged, although a release needs only
 * some of its fields.
 */
const lease = k.named('AcquiredLease', k.object({ ...grantFields, ...id, endsAtMs }));
const unusedInRelease = {
  mode: k.optional(grantFields.mode),
  slot: k.optional(grantFields.slot),
  sequencer: grantFields.sequencer,
  endsAtMs,
};

export interface RoutesOptions {
  readonly context: ServerContext;
  readonly polls: LongPolls;
  readonly fixedLeases: FixedLeases;
  readonly watches: Watches;
  readonly health: Health;
}

/** All HTTP routes: sessions and locks below `/v1`, and routes for operators. */
export function routesOf({ context, polls, fixedLeases, watches, health }: RoutesOptions): readonly Route[] {
  const { limits, sessions, metrics } = context;
  const ready = (at: string) =>
    route(at, 'Whether a new client could get a lock', {
      answer: 'text/plain',
      isOpen: true,
      serve: async ({ exchange }) => {
        const [status, said] = await health.answer();
        exchange.answer(status, 'text/plain', said);
      },
    });
  const routes: Route[] = [
    route('POST /v1/sessions', 'Open a session', {
      fields: { ttlMs: k.optional(k.duration(1), DEFAULT_TTL_MS) },
      answer: k.object({ session: k.text, ttlMs: k.number }),
      serve: async ({ fields: { ttlMs }, ask }) => ({
        session: await ask({ method: 'openSession', ttlMs }),
        ttlMs,
      }),
    }),
    route('POST /v1/sessions/{session}/keepalive', 'Renew a session; 410 if it has ended', {
      description:
        'Send the ids of all your requests that hold or wait. Other requests of the session are cancelled, if they were already missing in your last call to this server. Without the ids, the call reads every request that the session has ever made.',
      fields: { session: k.session, requests: k.optional(k.list(k.name)) },
      answer: k.object({
        alive: k.flag,
        requests: k.described('All requests of the session that hold or wait.', k.list(storedRequest)),
        returned: k.described('Requests that were cancelled as orphans.', k.list(k.text)),
      }),
      serve: async ({ fields: { session, requests: listed }, ask }) => {
        const expected = listed && [...listed, ...sessions.requestsOf(session)];
        const { alive, requests } = await ask({ method: 'keepAlive', session, expected });
        if (!alive) throw new SessionEndedError('it expired or was closed');
        const known = new Set(listed ?? requests.map(({ request }) => request));
        const unlisted = requests.filter(({ request }) => !known.has(request));
        const ids = unlisted.map(({ request }) => request);
        const orphans = listed && sessions.unlisted(session, ids);
        const returned: string[] = [];
        for (const { request, locks: names } of unlisted) {
          if (!orphans?.has(request)) continue;
          const { was } = await ask({ method: 'cancel', session, request, names, orphaned: true });
          if (was !== 'nothing') returned.push(request);
        }
        return { alive, requests, returned };
      },
    }),
    route('DELETE /v1/sessions/{session}', 'Release all locks of a session, and end it', {
      fields: {
        session: k.session,
        unused: k.described(
          'You gave up your acquires before you saw a grant. A tick that was granted meanwhile is open again.',
          k.optional(k.flag, false),
        ),
      },
      answer: k.object({ closed: yes }),
      serve: async ({ fields: { session, unused }, principal, ask }) => {
        if (unused) {
          for (const { request, locks: names } of (await ask({ method: 'keepAlive', session })).requests)
            await ask({ method: 'cancel', session, request, names, orphaned: false, unused });
        } else if (principal.owns(session)) await polls.giveUpJobsOf(session);
        await ask({ method: 'closeSession', session });
        return { closed: true };
      },
    }),
    route('GET /v1/locks', 'List the locks in use', {
      fields: page,
      answer: k.object({ locks: k.list(lockState), next: k.nullable(k.text) }),
      serve: async ({ fields, ask }) => {
        const { locks, more } = await ask({ method: 'list', ...fields });
        return { locks, next: more ? (locks.at(-1)?.name ?? null) : null };
      },
    }),
    route('GET /v1/locks/{name}', 'The state of a lock', {
      fields: { name: k.name },
      answer: lockState,
      serve: ({ fields, ask }) => ask({ method: 'inspect', ...fields }),
    }),
    route('GET /v1/locks/{name}/watch', 'The state of a lock, then each change', {
      description: 'Server-sent events. The data of each is a LockState.',
      fields: { name: k.name },
      answer: 'text/event-stream',
      serve: ({ fields, ask, principal, exchange }) =>
        watches.follow(() => ask({ method: 'inspect', ...fields }), principal, exchange),
    }),
    route('POST /v1/locks/{name}/acquire', 'Acquire a lock, waiting up to waitMs', {
      description:
        'Without a session, the lease lasts ttlMs from its grant, and nobody can renew it. With one, it lasts as long as the session. You can repeat the acquire with the same session and request: you get the same grant, or keep your place in the queue. If another client holds the lock: 409 with PAWL_HELD or PAWL_ACQUIRE_TIMEOUT.',
      fields: {
        name: k.name,
        session: k.optional(id.session),
        request: k.described(
          'Names this acquire, so that you can repeat it after a lost answer. Without a session: a new UUID, or nothing. All calls with it are one request.',
          k.optional(id.request),
        ),
        ttlMs: k.described('How long the lease lasts, without a session.', k.optional(k.duration(1))),
        waitMs: k.described('0 for one attempt.', k.optional(k.duration(0, limits.longPollMs), 0)),
        ...lockType,
        tick: k.optional(askedTick),
        ...acquireOptions,
      },
      answer: lease,
      serve: async ({ fields, principal, exchange }) => {
        const { name, mode, permits, tick, waitMs, session, request, ttlMs, ...rest } = fields;
        const nowMs = request !== undefined && waitMs > 0 ? undefined : Math.floor(context.clock.wallMs());
        const locks = [
          { ...askedLock.read({ name, mode, permits }, 'lock'), tick: tick && tickOfAsked(tick, nowMs) },
        ];
        const call = { method: 'acquire', ...rest, locks, wait: waitMs > 0 } as const;
        const caller = { principal, exchange, waitMs, untilMs: context.clock.monotonicMs() + waitMs };
        if (session === undefined)
          return polls.inTime(name, waitMs, fixedLeases.acquire({ call, request, ttlMs }, caller));
        if (ttlMs !== undefined)
          throw new InvalidArgumentError('ttlMs', 'omitted, since the session has its own', ttlMs);
        const own = { session, request: id.request.read(request, 'request') };
        return { ...(await polls.inTime(name, waitMs, polls.acquire({ ...call, ...own }, caller))), ...own };
      },
    }),
    route('POST /v1/locks/{name}/release', 'Release a lock', {
      description:
        'You can send the answer of the acquire unchanged. If the acquire had no session, this also ends the session of the lease.',
      fields: { name: k.name, ...id, token: k.token, doneTickMs, result, ...unusedInRelease },
      answer: k.object({ released: yes }),
      serve: async ({ fields: { name, session, request, token, doneTickMs, result }, ask }) => {
        const grants = [{ name, token }];
        const { kind } = await ask({
          method: 'release',
          session,
          request,
          grants,
          forget: false,
          doneTickMs,
          result,
        });
        if (kind === 'notHeld') throw new NotHeldError(name, `no holder has token ${token}`);
        if (kind === 'released') fixedLeases.released(session);
        return { released: true };
      },
    }),
    route('POST /v1/locks/{name}/break', 'Take a lock away from its holder', {
      description: 'The holder may still be at work. Only a fence refuses its writes.',
      fields: {
        name: k.name,
        token: k.token,
        slot: k.described('Required if several holders have this token.', k.optional(k.integer(0))),
        reason: k.name,
        by: k.described(
          'Who breaks it. Recorded after the name of your access token or certificate.',
          k.optional(k.name),
        ),
      },
      answer: k.object({ broken: yes }),
      serve: async ({ fields: { by, ...grant }, principal, ask }) => {
        const { kind } = await ask({ method: 'breakHold', ...grant, by: by ?? principal.name });
        if (kind === 'notHeld') throw new NotHeldError(grant.name, `no holder has token ${grant.token}`);
        return { broken: true };
      },
    }),
    route('POST /v1/locks/{name}/request-finish', 'Ask the present holders of a lock to finish', {
      description:
        'Needs the right break. The holders keep the lock. A holder with a session finds finishRequested in the answer to its keepalive.',
      fields: {
        name: k.name,
        token: k.described(
          'Asks only the holder with this token. Then you can repeat the call safely.',
          k.optional(k.token),
        ),
        slot: k.described('Asks only the holder with this slot.', k.optional(k.integer(0))),
      },
      answer: k.object({ asked: k.described('How many holders were asked.', k.integer(0)) }),
      serve: async ({ fields, ask }) => ({
        asked: (await ask({ method: 'requestFinish', ...fields })).asked.length,
      }),
    }),
    route('POST /v1/locks/{name}/reset-job', 'Forget the last done tick of a job', {
      description: 'Needs the right break. Ticks that are done can run again, unless you send doneTickMs.',
      fields: { name: k.name, doneTickMs },
      answer: resetJobAnswer,
      serve: ({ fields, ask }) => ask({ method: 'resetJob', ...fields }),
    }),
    route('GET /v1/jobs', 'List the scheduled jobs, with their last runs', {
      description: 'Needs the right read for the prefix.',
      fields: page,
      answer: CALLS.jobs.answer,
      serve: ({ fields, ask }) => ask({ method: 'jobs', ...fields }),
    }),
    route('GET /v1/overview', 'An overview of the store. Locks that need attention come first', {
      description: 'All servers of a store give the same answer. It has only locks that you may read.',
      fields: {
        search: k.described('Finds names, tokens and owners that contain this text.', k.optional(k.text, '')),
        from: k.described('How many locks to skip.', k.optional(k.integer(0), 0)),
        limit: k.optional(k.integer(1, LONGEST_PAGE), LONGEST_PAGE),
      },
      answer: overviewPage,
      serve: ({ fields, principal }) => {
        principal.requireSomeRight();
        return context.overview.page(principal, fields);
      },
    }),
    route('GET /v1/overview/jobs', 'The jobs that you may read. Failed and overdue jobs come first', {
      fields: {
        from: k.described('How many jobs to skip.', k.optional(k.integer(0), 0)),
        limit: k.optional(k.integer(1, LONGEST_PAGE), LONGEST_PAGE),
      },
      answer: jobsPage,
      serve: ({ fields, principal }) => {
        principal.requireSomeRight();
        return context.overview.jobs(principal, fields);
      },
    }),
    route('GET /v1/timeline', 'One lock: its leases, waiters and events', {
      fields: { lock: k.name },
      answer: lockPage,
      serve: ({ fields, principal }) => context.overview.lock(principal, fields.lock),
    }),
    route('GET /v1/activity', 'The activity of this server in the last 15 minutes', {
      answer: activityView,
      serve: ({ principal }) => {
        principal.checkTime(context.clock);
        principal.requireSomeRight();
        return metrics.activity.view(context.clock.monotonicMs(), context.clock.wallMs());
      },
    }),
    route('GET /v1/guarantees', 'The engine and its guarantees', {
      answer: guarantees,
      serve: () => context.guarantees,
    }),
    route('GET /', 'The dashboard, for browsers', {
      answer: 'text/html',
      isOpen: true,
      serve: async ({ exchange }) => {
        const file = await dashboardFile('');
        if (file === undefined) throw notFound('GET', '/');
        exchange.answer(200, file.type, file.text, DASHBOARD_HEADERS);
      },
    }),
    route('GET /openapi.json', 'This document', {
      answer: 'application/json',
      isOpen: true,
      serve: ({ exchange }) => exchange.answer(200, 'application/json', JSON.stringify(openapi(routes))),
    }),
    route('GET /metrics', 'Metrics for Prometheus', {
      answer: 'text/plain',
      serve: async ({ exchange }) =>
        exchange.answer(200, 'text/plain; version=0.0.4; charset=utf-8', await context.scrape()),
    }),
    route('GET /livez', 'Whether the process is alive', {
      answer: 'text/plain',
      isOpen: true,
      serve: ({ exchange }) => exchange.answer(200, 'text/plain', 'ok\n'),
    }),
    ready('GET /readyz'),
    ready('GET /healthz'),
  ];
  routes.push(...routes.filter(({ path }) => path.startsWith(BY_PATH)).map(withoutNameInPath));
  return routes;
}

const BY_PATH = '/v1/locks/{name}';

/** The same route with the name of the lock as a field. Libraries and proxies rewrite paths with `.`, `..` or slashes. */
function withoutNameInPath(original: Route): Route {
  const path = original.path.replace(BY_PATH, '/v1/lock');
  const description = `As ${original.method} ${original.path}, for any name.`;
  return { ...original, path, parts: path.split('/').slice(1), description };
}
