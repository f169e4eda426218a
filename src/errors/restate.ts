/** Replaces the message of an error, also in its stack. */
export function restate(error: Error, message: string): void {
  if (error.stack !== undefined) error.stack = error.stack.replace(error.message, () => message);
  error.message = message;
}
