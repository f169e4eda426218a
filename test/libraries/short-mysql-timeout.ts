import { Socket } from 'node:net';
import { vi } from 'vitest';
import { TIMEOUT_MS } from '../../src/once/statement-queue.ts';

/** Makes `onceStore` give up on a silent MySQL connection sooner. @returns a function that undoes this */
export function shortenMysqlTimeout(shortMs: number): () => void {
  const { setTimeout } = Socket.prototype;
  const spy = vi.spyOn(Socket.prototype, 'setTimeout').mockImplementation(function (ms, ...rest) {
    return setTimeout.call(this, ms === TIMEOUT_MS ? shortMs : ms, ...rest);
  });
  return () => spy.mockRestore();
}
