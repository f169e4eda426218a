import * as fc from 'fast-check';

/** Few names, so that calls use the same locks. */
export const name = fc.oneof(
  fc.constantFrom('a', 'b', 'c', '..', '%', 'é'),
  fc.string({ minLength: 1, maxLength: 20, unit: 'binary' }).filter((text) => text.isWellFormed()),
);
/** Stands for the id of a real session. {@link withSession} replaces it. */
export const SESSION = 'SESSION';
const session = fc.constantFrom(SESSION, SESSION, SESSION, 'unknown');
const request = fc.constantFrom('r1', 'r2', 'r3');
const id = { session, request };
const token = fc.bigInt({ min: 1n, max: 50n }).map(String);
const grants = fc.array(fc.record({ name, token }), { minLength: 1, maxLength: 3 });
const owner = fc.dictionary(fc.string({ maxLength: 5 }), fc.string({ maxLength: 5 }), { maxKeys: 2 });
const lock = fc.record(
  {
    name,
    mode: fc.constantFrom('exclusive', 'shared'),
    permits: fc.constantFrom(null, 1, 3),
    tick: fc.record({ atMs: fc.nat(9), takeOver: fc.boolean() }),
  },
  { requiredKeys: ['name'] },
);
const acquire = fc.record(
  {
    ...id,
    locks: fc.array(lock, { minLength: 1, maxLength: 3 }),
    wait: fc.boolean(),
    owner,
    lockDelayMs: fc.nat(100),
    barging: fc.boolean(),
  },
  { requiredKeys: ['session', 'request', 'locks'] },
);

/** Valid calls by method. */
const PARAMS: Readonly<Record<string, fc.Arbitrary<unknown>>> = {
  acquire,
  release: fc.record(
    { ...id, grants, forget: fc.boolean(), doneTickMs: fc.nat(9) },
    { requiredKeys: ['session', 'request', 'grants'] },
  ),
  cancel: fc.record({ ...id, names: fc.array(name, { minLength: 1, maxLength: 3 }), orphaned: fc.boolean() }),
  transfer: fc.record({ ...id, grants, to: fc.record(id), owner, forget: fc.boolean() }),
  keepAlive: fc.record({ session }),
  openSession: fc.record({ ttlMs: fc.integer({ min: 1, max: 100_000 }) }),
  closeSession: fc.record({ session: fc.constant('unknown') }),
  listen: fc.record({ session }),
  unlisten: fc.record({ session }),
  breakHold: fc.record({ name, token, reason: name, by: name }),
  requestFinish: fc.record({ name, token, waiter: fc.record(id) }, { requiredKeys: ['name'] }),
  resetJob: fc.record({ name, doneTickMs: fc.nat(9) }, { requiredKeys: ['name'] }),
  inspect: fc.record({ name }),
  list: fc.record({ prefix: fc.constantFrom('', 'a'), limit: fc.integer({ min: 1, max: 9 }) }),
  jobs: fc.record({ prefix: fc.constantFrom('', 'a'), limit: fc.integer({ min: 1, max: 9 }) }),
  position: fc.record({ ...id, name }),
  ping: fc.constant({}),
  authenticate: fc.record({ token: fc.string() }),
};

/** A valid message from a client. Its id is below 1000, so tests can use higher ids for their own messages. */
export const message = fc.oneof(
  ...Object.entries(PARAMS).map(([method, params]) =>
    fc.record({ id: fc.nat(999), method: fc.constant(method), params }),
  ),
);

/** Replaces the text `SESSION` by the id of a real session. */
export function withSession(text: string, known: string): string {
  return text.replaceAll(SESSION, known);
}
