import { isError } from '../runtime/builtins.ts';

export function messageOf(error: unknown): string {
  if (!isError(error)) return String(error);
  // If a host has several addresses and none of them answers, Node's error has no message.
  return error.message || ('code' in error ? String(error.code) : error.name);
}
