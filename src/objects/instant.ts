/** Returns the time of a `Date`, a `Temporal.Instant` or a `Temporal.ZonedDateTime` in ms since 1970, or else `undefined`. */
export function epochMsOf(value: unknown): number | undefined {
  if (typeof value !== 'object' || value === null) return undefined;
  if ('getTime' in value && typeof value.getTime === 'function') return value.getTime();
  return 'epochMilliseconds' in value && typeof value.epochMilliseconds === 'number'
    ? value.epochMilliseconds
    : undefined;
}

/**
 * A `Date` or a `Temporal.Instant`. The latter is described by its field, so that users don't need the types of Temporal. Public
 * methods spell this type out, because the declarations of a user's program cannot name a type that the package does not export.
 */
export type Instant = Date | { readonly epochMilliseconds: number };
