import { readFileSync } from 'node:fs';
import { hostname, uptime } from 'node:os';

/*
 * Facts about the machine that a runtime may withhold: Deno and `node --permission` by their rights, and workerd always. Each
 * function then returns `undefined`.
 */

interface DenoGlobal {
  readonly permissions: { querySync(right: object): { readonly state: string } };
}

/** Never makes Deno prompt its user for a right. */
function ask<T>(right: object, read: () => T): T | undefined {
  try {
    const { Deno } = globalThis as { Deno?: DenoGlobal };
    return Deno === undefined || Deno.permissions.querySync(right).state === 'granted' ? read() : undefined;
  } catch {
    return undefined;
  }
}

function kernelFile(path: string): string | undefined {
  return ask({ name: 'read', path }, () => readFileSync(path, 'utf8').trim());
}

export function hostName(): string | undefined {
  return ask({ name: 'sys', kind: 'hostname' }, hostname);
}

/** The id that Linux draws at each start of the machine. */
export function kernelBootId(): string | undefined {
  return kernelFile('/proc/sys/kernel/random/boot_id');
}

/** Whether this is Node itself. Bun and Deno also set `process.versions.node`. */
export function isNode(): boolean {
  return process.versions.bun === undefined && process.versions.deno === undefined;
}

/** How long the machine has been running, including sleep. */
export interface Uptime {
  /** Rounded down: to 10 ms, or to a second if `isCoarse`. */
  readonly ms: number;
  readonly isCoarse: boolean;
}

export function readUptime(): Uptime | undefined {
  const isLinux = globalThis.process?.platform === 'linux';
  const exact = isLinux ? kernelFile('/proc/uptime') : undefined;
  if (exact !== undefined) return { ms: Number.parseFloat(exact) * 1000, isCoarse: false };
  const seconds = ask({ name: 'sys', kind: 'osUptime' }, uptime);
  // workerd answers 0.
  if (!seconds) return undefined;
  const isCoarse = !isNode() || (!isLinux && process.platform !== 'win32');
  // The system call of Linux rounds up.
  return { ms: (isCoarse && isLinux ? seconds - 1 : seconds) * 1000, isCoarse };
}

/** Whether this is `node --permission`, which disables `fsync`, `fchmod` and `fchown`. */
export function hasPermissionModel(): boolean {
  return process.permission !== undefined;
}
