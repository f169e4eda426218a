import type { Version } from './records.ts';

/** The write happens only if the stored value of `key` has this version. `null` means that the key must not exist. */
export interface Condition {
  readonly key: string;
  readonly version: Version | null;
}

export interface Put {
  readonly key: string;
  readonly value: string;
}

/** A message for the node that listens to `inbox`. The store sends the message only if the write succeeds. */
export interface Message {
  readonly inbox: string;
  readonly text: string;
}

/**
 * A write that happens completely or not at all. It happens only if all `conditions` are true and all sessions in `alive` are
 * alive. Pawl changes locks only with such writes.
 */
export interface ConditionalWrite {
  readonly conditions: readonly Condition[];
  readonly alive: readonly string[];
  readonly puts: readonly Put[];
  readonly deletes: readonly string[];
  readonly messages: readonly Message[];
}
