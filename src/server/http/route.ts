import type { LockCall, ResponseOf } from '../../protocol/calls.ts';
import type * as k from '../../protocol/codecs.ts';
import type { Principal } from '../principal.ts';
import type { Exchange } from './exchange.ts';

/** A request to a route. Its fields and the client's identity were already checked. */
export interface RouteRequest<F> {
  /** Values from the path, the query and the body. */
  readonly fields: k.Values<F>;
  readonly principal: Principal;
  readonly exchange: Exchange;
  ask<C extends LockCall>(call: C): Promise<ResponseOf<C['method']>>;
}

/** One HTTP route. Both the router and `/openapi.json` are built from these objects. */
export interface Route {
  readonly method: string;
  /** The path, in which `{…}` stands for any value, such as `/v1/locks/{name}`. */
  readonly path: string;
  readonly parts: readonly string[];
  readonly summary: string;
  readonly description?: string | undefined;
  readonly fields: k.Fields;
  /** The content type of the response. */
  readonly type: string;
  /** Describes the JSON that `serve` returns. If this is missing, `serve` sends the response itself. */
  readonly answer?: k.Codec<unknown> | undefined;
  /** Whether everybody may use this route, without authentication. */
  readonly isOpen: boolean;
  serve(asked: RouteRequest<k.Fields>): unknown;
}

/** @param endpoint the method and the path, for example `GET /v1/locks`. */
export function route<const F extends k.Fields, A>(
  endpoint: string,
  summary: string,
  spec: {
    readonly description?: string;
    readonly fields?: F;
    readonly answer: k.Codec<A> | string;
    readonly isOpen?: boolean;
    serve(asked: RouteRequest<F>): A | Promise<A>;
  },
): Route {
  const [method = '', path = ''] = endpoint.split(' ');
  const { description, fields = {}, answer: response, isOpen = false } = spec;
  const type =
    typeof response === 'string' ? { type: response } : { type: 'application/json', answer: response };
  const serve = (asked: RouteRequest<k.Fields>) => spec.serve(asked as unknown as RouteRequest<F>);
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
