import { requireFrom } from '../runtime/builtins.ts';

let loading: Promise<typeof import('ws')> | undefined;

/** Loads the package `ws` once. */
export function loadWs(): Promise<typeof import('ws')> {
  loading ??= load();
  return loading;
}

/**
 * The package `ws` uses `require` to load modules of Node. If esbuild has bundled `ws` into an ES module, there is no `require`.
 * So this function defines `require` while `ws` loads.
 */
async function load(): Promise<typeof import('ws')> {
  const scope = globalThis as { require?: unknown };
  if (scope.require !== undefined) return import('ws');
  scope.require = requireFrom(process.execPath);
  try {
    return await import('ws');
  } finally {
    delete scope.require;
  }
}
