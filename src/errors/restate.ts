import { printable } from '../runtime/printable.ts';

/** Replaces the message of an error, also in its stack. */
export function restate(error: Error, text: string): void {
  const message = printable(text);
  if (error.stack !== undefined) error.stack = error.stack.replace(error.message, () => message);
  error.message = message;
}

/** Returns `error` with another message, for a situation that the usual message of its class doesn't fit. */
export function withMessage<E extends Error>(error: E, message: string): E {
  restate(error, message);
  return error;
}
