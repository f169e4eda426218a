import { ask, until } from './setup.ts';

/** Joins the empty queue of the held lock "x" over HTTP, and hangs up. Resolves once the server on `clock` has noticed. */
export async function joinAndHangUp(url, clock, body) {
  const hangUp = new AbortController();
  const init = {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(body),
    signal: hangUp.signal,
  };
  fetch(`${url}/v1/locks/x/acquire`, init).catch(() => {});
  await until(async () => (await ask(url, 'GET', '/v1/locks/x')).body.waiting === 1);
  // The server replaces the caller's timer when it notices the closed connection.
  const [noticed, { setTimer }] = [Promise.withResolvers(), clock];
  clock.setTimer = (delayMs, fire) => {
    noticed.resolve();
    return setTimer.call(clock, delayMs, fire);
  };
  hangUp.abort();
  await noticed.promise;
}
