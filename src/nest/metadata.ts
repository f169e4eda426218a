/**
 * Writes the metadata that Nest's decorators write. So Pawl needs no particular copy of Nest, and works with its CommonJS and its
 * ES module releases.
 */

import { invalidArgument } from '../errors/invalid-argument.ts';

/** What `reflect-metadata` adds to `Reflect`. Nest loads it. */
interface Metadata {
  getOwnMetadataKeys(target: object): unknown[];
  getMetadata(key: unknown, target: object): unknown;
  defineMetadata(key: unknown, value: unknown, target: object): void;
}

const INJECTED_PROPERTIES = 'self:properties_metadata';

function metadata(): Metadata {
  const reflect: object = Reflect;
  if ('defineMetadata' in reflect) return reflect as Metadata;
  throw invalidArgument(
    'reflect-metadata',
    'pawl/nest needs reflect-metadata, which has not been loaded. Import @nestjs/common first.',
  );
}

/** Declares the only parameter of a constructor, as TypeScript does for a decorated class. */
export function injectIntoConstructor(owner: object, token: unknown): void {
  metadata().defineMetadata('design:paramtypes', [token], owner);
}

/** Does what `@Inject(token)` does on the property `key` of the class `owner`. */
export function injectIntoProperty(owner: object, key: string, token: unknown): void {
  const injected = (metadata().getMetadata(INJECTED_PROPERTIES, owner) ?? []) as readonly { key: unknown }[];
  if (injected.some((property) => property.key === key)) return;
  metadata().defineMetadata(INJECTED_PROPERTIES, [...injected, { key, type: token }], owner);
}

/** Whether `@Interval` of `@nestjs/schedule` has marked this function. */
export function hasInterval(method: object): boolean {
  return metadata().getMetadata('SCHEDULE_INTERVAL_OPTIONS', method) !== undefined;
}

/** Whether any decorator of `@nestjs/schedule` has marked this function. */
export function isScheduledByNest(method: object): boolean {
  return metadata().getMetadata('SCHEDULER_TYPE', method) !== undefined;
}

/** Decorators such as `@Cron` mark the function of a method. A function that replaces it needs the same marks. */
export function copyMetadata(from: object, to: object): void {
  const reflect = metadata();
  for (const key of reflect.getOwnMetadataKeys(from))
    reflect.defineMetadata(key, reflect.getMetadata(key, from), to);
}
