import { tagOf } from '../../objects/tag.ts';

/**
 * Reads the body of a change, and converts it as `fetch` would. That must only happen once, because a getter or `toString` may
 * drain a buffer. `''`, `{}` and `{ type }` empty a resource on purpose.
 *
 * @returns `undefined` if the change isn't `{ body, type }`, or if `fetch` would send nothing, or a string such as
 *   "[object Promise]" or "1,2"
 */
export function bodyOf(change: unknown): { readonly body: unknown } | undefined {
  const empty = { body: undefined };
  if (typeof change !== 'object' || change === null) return change === '' ? empty : undefined;
  if (!('body' in change))
    return tagOf(change) === 'Object' && Object.keys(change).every((key) => key === 'type')
      ? empty
      : undefined;
  const { body } = change;
  if (body === undefined || typeof body === 'function' || Array.isArray(body)) return undefined;
  if (typeof body !== 'object' || body === null || isSentAsItIs(body)) return { body };
  const text = 'toString' in body ? String(body) : undefined;
  return text === undefined || text.startsWith('[object ') ? undefined : { body: text };
}

const NATIVE_BODIES = new Set([
  'ArrayBuffer',
  'Blob',
  'File',
  'FormData',
  'ReadableStream',
  'URLSearchParams',
]);

function isSentAsItIs(body: object): boolean {
  return ArrayBuffer.isView(body) || NATIVE_BODIES.has(tagOf(body)) || Symbol.asyncIterator in body;
}

/** Frees the response's connection. With node-fetch, the body is a stream of Node, which has no `cancel`. */
export async function discardBody({ body }: Response): Promise<void> {
  const stream: { cancel?(): Promise<void>; resume?(): void } | null = body;
  if (stream?.cancel === undefined) stream?.resume?.();
  else await stream.cancel();
}

/** Whether the application has replaced `text`, on the response itself or in a subclass of any library's `Response`. */
function overridesText(response: Response): boolean {
  let definitions = 0;
  for (let object: object | null = response; object !== null; object = Object.getPrototypeOf(object))
    if (Object.hasOwn(object, 'text')) definitions += 1;
  return definitions > 1 || Object.hasOwn(response, 'text');
}

/** Decodes a body like `response.text()`, and also reports whether that has replaced any bytes. */
export async function readText(response: Response): Promise<{ body: string; isDamaged: boolean }> {
  // An application's own `fetch`, such as a stub in its tests, may provide only `text`, or decode the body its own way.
  if (response.arrayBuffer === undefined || overridesText(response))
    return { body: await response.text(), isDamaged: false };
  const bytes = await response.arrayBuffer();
  try {
    return { body: new TextDecoder('utf-8', { fatal: true }).decode(bytes), isDamaged: false };
  } catch {
    return { body: new TextDecoder().decode(bytes), isDamaged: true };
  }
}
