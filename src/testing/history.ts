import type { Token } from '../tokens/token.ts';

/**
 * One period in which a client held a lock exclusively, as that client saw it. Times are in ms, on a clock that all clients
 * share.
 */
export interface GrantSeen {
  readonly lock: string;
  readonly token: Token;
  /** The client's name, for messages. */
  readonly client: string;
  /** The time just before the client called acquire. */
  readonly askedAtMs: number;
  /** The time just after the client acquired the lock. */
  readonly grantedAtMs: number;
  /** The last time that the client checked its lease and still held the lock. It must be before the client released the lock. */
  readonly heldUntilMs: number;
}

/** A write that was accepted by a resource with a fence. List the writes in the order in which the resource accepted them. */
export interface EffectSeen {
  readonly resource: string;
  readonly token: Token;
}

/** Everything that clients and resources saw. */
export interface History {
  readonly grants: readonly GrantSeen[];
  readonly effects: readonly EffectSeen[];
}

/**
 * Checks a history for violations of these guarantees:
 *
 * - S1: each holder gets a higher token than the previous one, and tokens never repeat.
 * - S2: two clients never hold the same lock at the same time.
 * - S7: once a fence has accepted a write, it accepts no write with a lower token.
 *
 * The history contains only what clients and resources can observe, so this check works for any lock that has tokens. A client
 * that was paused is treated as a holder until its last check.
 *
 * @returns a description of each violation, or an empty array if there are none.
 */
export function checkHistory({ grants, effects }: History): string[] {
  const violations: string[] = [];
  for (const [lock, all] of Map.groupBy(grants, (grant) => grant.lock)) {
    violations.push(...checkTokens(lock, all), ...checkExclusion(lock, all));
  }
  for (const [resource, all] of Map.groupBy(effects, (effect) => effect.resource)) {
    for (const [i, { token }] of all.entries()) {
      const before = all[i - 1];
      if (before !== undefined && before.token > token) {
        violations.push(`S7: "${resource}" accepted token ${token} after token ${before.token}`);
      }
    }
  }
  return violations;
}

/** If a client had its grant before another client asked for the lock, the first client's token must be lower. */
function checkTokens(lock: string, grants: readonly GrantSeen[]): string[] {
  const violations: string[] = [];
  const byGranted = grants.toSorted((a, b) => a.grantedAtMs - b.grantedAtMs);
  const byAsked = grants.toSorted((a, b) => a.askedAtMs - b.askedAtMs);
  let highest: GrantSeen | undefined;
  let next = 0;
  for (const grant of byAsked) {
    for (; ; next += 1) {
      const before = byGranted[next];
      if (before === undefined || before.grantedAtMs >= grant.askedAtMs) break;
      if (highest === undefined || before.token > highest.token) highest = before;
    }
    if (highest !== undefined && highest.token >= grant.token) {
      violations.push(`S1: ${describe(grant)} on "${lock}" came after ${describe(highest)}`);
    }
  }
  for (const [token, same] of Map.groupBy(grants, (grant) => grant.token)) {
    if (same.length > 1) {
      violations.push(
        `S1: token ${token} of "${lock}" was granted to ${same.map((grant) => grant.client).join(' and ')}`,
      );
    }
  }
  return violations;
}

function checkExclusion(lock: string, grants: readonly GrantSeen[]): string[] {
  const violations: string[] = [];
  let last: GrantSeen | undefined;
  for (const grant of grants.toSorted((a, b) => a.grantedAtMs - b.grantedAtMs)) {
    if (last !== undefined && grant.grantedAtMs < last.heldUntilMs) {
      violations.push(`S2: ${describe(last)} and ${describe(grant)} both held "${lock}"`);
    }
    if (last === undefined || grant.heldUntilMs > last.heldUntilMs) last = grant;
  }
  return violations;
}

function describe({ client, token, grantedAtMs, heldUntilMs }: GrantSeen): string {
  return `${client} with token ${token} (${grantedAtMs.toFixed(1)} to ${heldUntilMs.toFixed(1)} ms)`;
}
