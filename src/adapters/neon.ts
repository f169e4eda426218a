/*
 * With `poolQueryViaFetch`, Neon's pool sends `query` over HTTP. As soon as it gets a listener for anything but errors, it sets a
 * flag, and only uses WebSocket from then on.
 */

const HTTP_IS_OFF = 'hasFetchUnsupportedListeners';
const SYNTAX_ERROR = '42601';
const SEVERAL_STATEMENTS = 'cannot insert multiple commands into a prepared statement';
/** A chain of causes can be a cycle. */
const MAX_CAUSES = 10;

/**
 * Turns HTTP off until `action` returns, and then turns it on again, even if `action` has added a listener. A query that `action`
 * starts synchronously uses WebSocket. Other pools are unchanged, as is one whose HTTP is already off.
 *
 * Relies on these tests in `neon-assumptions.test.ts`:
 * - "stops using HTTP after any listener except for errors, even if that is removed"
 * - "uses HTTP again once its flag is reset, and still calls the listener"
 * - "reads its flag before query() returns"
 */
export function withHttpPaused<T>(pool: object, action: () => T): T {
  if (!mayUseHttp(pool)) return action();
  Reflect.set(pool, HTTP_IS_OFF, true);
  try {
    return action();
  } finally {
    Reflect.set(pool, HTTP_IS_OFF, false);
  }
}

/** Whether `error` may be the rejection of several statements that were sent over HTTP. None of them has run then. */
export function isScriptOverHttp(error: unknown): boolean {
  if (Object(error).code === SYNTAX_ERROR) return true;
  // A wrapper around `query` may throw an error of its own. Only the message counts there, because its cause can also be the
  // application's earlier syntax error, such as the one that has aborted a transaction.
  for (let each = error, depth = 0; each !== undefined && depth < MAX_CAUSES; depth += 1) {
    const { message, cause }: Record<string, unknown> = Object(each);
    if (typeof message === 'string' && message.includes(SEVERAL_STATEMENTS)) return true;
    each = cause;
  }
  return false;
}

/** Whether `pool` is Neon's, and hasn't turned HTTP off. */
export function mayUseHttp(pool: object): boolean {
  return HTTP_IS_OFF in pool && pool[HTTP_IS_OFF] === false;
}
