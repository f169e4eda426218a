import type { Emitter } from '../leases/events.ts';
import type { ClientLog } from '../leases/log.ts';
import type { LockService } from '../protocol/service.ts';
import type { Clock } from '../runtime/clock.ts';
import { PauseDetector } from './pause-detector.ts';

/**
 * Writes the events that concern an operator to the log.
 * @returns a wrapper around `service` that logs outages
 */
export function withLog(service: LockService, emitter: Emitter, log: ClientLog, clock: Clock): LockService {
  emitter.on('writeRefused', ({ name, error }) =>
    log.failure('writeRefused', name, `A write under the lock "${name}" was rejected.`, error),
  );
  emitter.on('campaignFailed', ({ name, error }) =>
    log.failure(
      'campaignFailed',
      name,
      `The election for "${name}" hit an error, and Pawl will try again.`,
      error,
    ),
  );
  emitter.on('closeFailed', ({ names, ttlMs }) => {
    const messageFor = (name: string) =>
      `The store did not respond to close(), so the lock "${name}" may stay held for up to ${ttlMs} ms.`;
    for (const name of names) log.failure('closeFailed', name, messageFor(name));
  });
  const pauses = new PauseDetector(clock);
  return {
    get guarantees() {
      return service.guarantees;
    },
    ask(call) {
      const response = service.ask(call);
      pauses.callStarted();
      response.then(
        () => {
          pauses.callSucceeded();
          log.storeResponded();
        },
        (error) => {
          if (!pauses.callFailed()) log.storeFailed(error);
        },
      );
      return response;
    },
    listen: (session, listener, onInterrupted) => service.listen(session, listener, onInterrupted),
    close() {
      pauses.close();
      return service.close();
    },
  };
}
