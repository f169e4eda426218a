/**
 * Drops `reentrant`, so that one object of options serves `withLock`, `acquire` and `elect`, as in release 4c317ed. Ignoring it
 * is safe: a nested acquire of the same lock still throws.
 */
export function withoutReentrant<T extends object>(settings: T): T {
  if (typeof settings !== 'object' || settings === null || !('reentrant' in settings)) return settings;
  const rest = { ...settings };
  Reflect.deleteProperty(rest, 'reentrant');
  return rest;
}
