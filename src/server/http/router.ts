import type { IncomingMessage, ServerResponse } from 'node:http';
import type { LockCall } from '../../protocol/calls.ts';
import type { Fields } from '../../protocol/codecs.ts';
import type { ServerContext } from '../context.ts';
import { ANYBODY, type Principal } from '../principal.ts';
import { DASHBOARD_HEADERS, dashboardFile } from './dashboard.ts';
import { Exchange } from './exchange.ts';
import { fieldsOf } from './fields.ts';
import { matchesPath, notFound } from './not-found.ts';
import { checkOrigin } from './origin.ts';
import { problemOf } from './problem.ts';
import type { Route, RouteRequest } from './route.ts';

/** Who sent a request, once the server has found that out. */
interface Caller {
  name?: string;
}

/** Handles all HTTP requests. Never throws. */
export class Router {
  readonly #context: ServerContext;
  readonly #routes: readonly Route[];

  constructor(context: ServerContext, routes: readonly Route[]) {
    this.#context = context;
    this.#routes = routes;
  }

  async handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    // A client may disconnect at any time. Without these handlers, the error would end the server.
    response.on('error', () => {});
    request.on('error', () => {});
    const exchange = new Exchange(request, response);
    // Node cannot tell the address after the client has disconnected, so read it first.
    const peer = { protocol: 'http', remoteAddress: request.socket.remoteAddress } as const;
    const caller: Caller = {};
    try {
      const { store, storeId } = this.#context.identity();
      if (store !== undefined) response.setHeader('pawl-store', store);
      if (storeId !== undefined) response.setHeader('pawl-store-id', storeId);
      await this.#serve(exchange, exchange.path(), caller);
    } catch (error) {
      const { metrics, log, rejections } = this.#context;
      const { code, detail } = problemOf(error);
      metrics.refused.add(1, code);
      if (code === 'PAWL_SERVER_FAULT') log.fault('http', error);
      if (code === 'PAWL_UNAUTHENTICATED') rejections.unauthenticated(peer);
      if (code === 'PAWL_FORBIDDEN') rejections.forbidden(peer, caller.name, detail);
      exchange.problem(error);
    }
  }

  async #serve(exchange: Exchange, path: readonly string[], caller: Caller): Promise<void> {
    const { handler, limits, authenticator } = this.#context;
    const { method, request } = exchange;
    const isApi = path[0] === 'v1';
    if (isApi) checkOrigin(request.headers, authenticator === undefined);
    let principal = isApi ? this.#identify(request, caller) : ANYBODY;
    const wanted = method === 'HEAD' && !isApi ? 'GET' : method;
    const route = this.#routes.find((each) => each.method === wanted && matchesPath(each.parts, path));
    if (route === undefined) {
      const file = wanted === 'GET' ? await dashboardFile(path.join('/')) : undefined;
      if (file === undefined) throw notFound(method, path, this.#routes);
      return exchange.respond(200, file.type, file.text, DASHBOARD_HEADERS);
    }
    if (!isApi && !route.isOpen) principal = this.#identify(request, caller);
    exchange.route = route.path;
    const fields = await fieldsOf(route, exchange, limits.bodyBytes);
    const ask = <C extends LockCall>(call: C) => handler.perform(principal, call, exchange);
    const response = await route.serve({ fields, principal, exchange, ask } as RouteRequest<Fields>);
    if (route.answer !== undefined) exchange.respond(200, 'application/json', route.answer.write(response));
  }

  #identify(request: IncomingMessage, caller: Caller): Principal {
    const principal = this.#context.authenticator?.identify(request) ?? ANYBODY;
    caller.name = principal.name;
    return principal;
  }
}
