import { checkResource } from '../../database/resource-name.ts';
import { FenceUsageError } from '../../errors/fence-errors.ts';
import { checkFenceOptions } from '../../errors/unknown-option.ts';
import type { Bearer } from '../bearer.ts';
import { bearerOf } from './header.ts';
import { type Problem, problemOf } from './problem.ts';

/**
 * The result of checking a request: either the `problem` for which it was rejected, or `done`, which must be called when its
 * handler has finished.
 */
export type Entry =
  { readonly problem: Problem } | { readonly problem: undefined; readonly done: () => void };

const LET_THROUGH = { problem: undefined, done: () => {} } satisfies Entry;

/** Checks the tokens of HTTP requests. The fences for Node, Express, Fastify and Hono all use this class. */
export class Gate<Request> {
  readonly serialized: boolean;
  readonly #options: HttpFenceOptions<Request>;
  readonly #mutex = new KeyedMutex();

  /** @throws FenceUsageError if an option is invalid */
  constructor(options: HttpFenceOptions<Request>) {
    if (typeof options?.resource !== 'function' || typeof options.store?.raise !== 'function') {
      throw new FenceUsageError(
        'http',
        'A fence for HTTP needs a store with "raise", and a function "resource".',
      );
    }
    checkFenceOptions('http', options, { store: 1, resource: 1, serialized: 'boolean' });
    this.#options = options;
    this.serialized = options.serialized === true;
  }

  /**
   * Checks the token of a request. With the option `serialized`, first waits until earlier requests for the same resource have
   * finished.
   *
   * @throws errors of the store; FenceUsageError if the option `resource` returns an invalid name
   */
  async enter(request: Request, header: string | readonly string[] | undefined): Promise<Entry> {
    const resource = this.#options.resource(request);
    if (resource === undefined) return LET_THROUGH;
    checkResource(resource);
    const done = this.serialized ? await this.#mutex.take(resource) : LET_THROUGH.done;
    const bearer = bearerOf(header);
    try {
      const response: unknown = await this.#options.store.raise(resource, bearer);
      if (response === false)
        throw new FenceUsageError(
          resource,
          `The store's raise returned false for "${resource}". To reject a token, it must throw.`,
        );
      return { problem: undefined, done };
    } catch (error) {
      done();
      const problem = problemOf(error, { resource, bearer });
      if (problem === undefined) throw error;
      return { problem };
    }
  }
}

/** Lets the requests for each resource run one after another. */
export class KeyedMutex {
  readonly #last = new Map<string, Promise<void>>();

  /** Waits until all earlier requests with this `name` have finished. @returns a function that lets the next request start */
  async take(name: string): Promise<() => void> {
    const before = this.#last.get(name);
    const { promise: released, resolve } = Promise.withResolvers<void>();
    this.#last.set(name, released);
    void released.then(() => {
      if (this.#last.get(name) === released) this.#last.delete(name);
    });
    await before;
    return resolve;
  }
}

/**
 * Stores the highest token for each resource. You can use `sqliteFence(db)`, `redisFence(client)` or `memoryFence()`. If you
 * write your own, its `raise` must check and store the token in one atomic step.
 */
export interface FenceStore {
  /**
   * Stores the token, unless a higher one is already stored for this resource.
   *
   * @throws StaleTokenError if the fence has already accepted a higher token.
   * @throws MissingTokenError, InvalidTokenError, InvalidSequencerError or TokenJumpError if the token is missing or fails
   *   validation.
   */
  raise(resource: string, bearer: Bearer): void | Promise<void>;
}

/** Options for the HTTP middleware. */
export interface HttpFenceOptions<Request> {
  /** Where to store the highest token for each resource. */
  readonly store: FenceStore;
  /**
   * Returns the name of the resource that a request writes to. Return `undefined` to let a request through without a token, for
   * example if it only reads.
   */
  readonly resource: (request: Request) => string | undefined;
  /**
   * Whether to handle requests for the same resource one at a time, so that no other request in this process can write between
   * the token check and your write. The next request waits until your handler has responded, so always send a response, even
   * after an error on the request. Default: false.
   */
  readonly serialized?: boolean | undefined;
}
