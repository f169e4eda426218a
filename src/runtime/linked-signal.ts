/** A controller that also aborts with the caller's signal, until `unlink` is called. */
export function linkedTo(signal: AbortSignal | undefined): {
  controller: AbortController;
  unlink: () => void;
} {
  const controller = new AbortController();
  const onAbort = () => controller.abort(signal?.reason);
  if (signal?.aborted) onAbort();
  signal?.addEventListener('abort', onAbort);
  return { controller, unlink: () => signal?.removeEventListener('abort', onAbort) };
}
