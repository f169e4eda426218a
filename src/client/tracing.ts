import type { AskedLock } from '../core/commands.ts';
import type { Owner } from '../core/records.ts';
import { isPawlError } from '../errors/index.ts';
import type { CheckedSettings } from '../leases/options.ts';
import type { HolderSamples } from '../leases/requests/holder-samples.ts';
import type { LockRequest } from '../leases/requests/request.ts';
import { MAX_OWNER_BYTES } from '../protocol/arguments.ts';
import {
  ERROR_STATUS,
  type PawlSpan,
  type PawlTracer,
  readTraceparent,
  TRACEPARENT,
  writeTraceparent,
} from '../protocol/tracer.ts';
import { isError } from '../runtime/builtins.ts';

export type { PawlSpan, PawlTracer } from '../protocol/tracer.ts';

/** Makes a trace span for each acquire. If the acquire must wait, the span links to the traces of the lock's holders. */
export class Tracing {
  readonly #tracer: PawlTracer;
  readonly #holders: HolderSamples;

  constructor(tracer: PawlTracer, holders: HolderSamples) {
    this.#tracer = tracer;
    this.#holders = holders;
  }

  /** Runs an acquire within a span. An error of the tracer does not make the acquire fail. */
  async acquire(
    locks: readonly AskedLock[],
    settings: CheckedSettings,
    run: (settings: CheckedSettings) => Promise<LockRequest>,
  ): Promise<LockRequest> {
    const names = locks.map(({ name }) => name);
    const attributes = {
      'pawl.locks': names.join(' '),
      'pawl.mode': settings.mode,
      'pawl.ttl_ms': settings.ttlMs,
    };
    const span = ignoringErrors(() => this.#tracer.startSpan('pawl.acquire', { attributes }));
    const traceparent = ignoringErrors(() => span && writeTraceparent(span.spanContext()));
    if (span === undefined || traceparent === undefined) return run(settings);
    const owner = withTrace(settings.owner, traceparent);
    const links: Promise<void>[] = [];
    const onQueued = () => {
      settings.onQueued?.();
      ignoringErrors(() => span.setAttribute('pawl.queued', true));
      links.push(...names.map((name) => this.#linkHolders(span, name)));
    };
    try {
      const request = await run({ ...settings, owner, onQueued });
      ignoringErrors(() => span.setAttribute('pawl.token', request.first.token.toString()));
      return request;
    } catch (error) {
      ignoringErrors(() => {
        if (isError(error)) span.recordException(error);
        span.setStatus({ code: ERROR_STATUS, message: isPawlError(error) ? error.code : String(error) });
      });
      throw error;
    } finally {
      // The links have to read the holders from the store, so end the span in the background.
      void Promise.all(links).then(() => ignoringErrors(() => span.end()));
    }
  }

  async #linkHolders(span: PawlSpan, name: string): Promise<void> {
    try {
      for (const { owner } of await this.#holders.of(name)) {
        const context = readTraceparent(owner[TRACEPARENT]);
        if (context !== undefined) span.addLink?.({ context });
      }
    } catch {
      // If the holders cannot be read, the span has no links. The acquire must not fail because of this.
    }
  }
}

/** Adds the trace ID to the owner's labels, unless that would exceed their size limit. */
function withTrace(owner: Owner, traceparent: string): Owner {
  const traced = { [TRACEPARENT]: traceparent, ...owner };
  return Buffer.byteLength(JSON.stringify(traced)) > MAX_OWNER_BYTES ? owner : traced;
}

function ignoringErrors<T>(run: () => T): T | undefined {
  try {
    return run();
  } catch {
    return undefined;
  }
}
