/**
 * Returns a view of another driver's TLS settings, which `pg` can't change.
 *
 * `pg` makes the `key` of its settings non-enumerable, to keep it out of logs. postgres.js only uses enumerable settings, so it
 * would then connect without its client certificate. A copy won't do, because applications renew certificates in place.
 *
 * Relies on this test in `pg-assumptions.test.ts`:
 * - "hides the key in the TLS settings that it is given"
 */
export function tlsViewForPg(settings: object): object {
  const hidden = new Set<PropertyKey>();
  // The target is `{}` instead of `settings`. If those are frozen, a proxy of them would throw a TypeError when it hides `key`.
  return new Proxy(
    {},
    {
      get: (_, name) => Reflect.get(settings, name),
      has: (_, name) => name in settings,
      ownKeys: () => Reflect.ownKeys(settings),
      getOwnPropertyDescriptor(_, name) {
        const own = Reflect.getOwnPropertyDescriptor(settings, name);
        return own && { ...own, configurable: true, ...(hidden.has(name) && { enumerable: false }) };
      },
      defineProperty(_, name, { enumerable }) {
        if (enumerable === false) hidden.add(name);
        return true;
      },
    },
  );
}
