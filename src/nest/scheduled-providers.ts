/** Rejects the providers whose `@Every` would never start, because Nest doesn't call their `onApplicationBootstrap`. */

import { Pawl } from '../client/pawl.ts';
import { invalidArgument } from '../errors/invalid-argument.ts';

/** What the check reads of Nest's `InstanceWrapper`. */
interface Wrapper {
  readonly metatype?: { readonly name: string; readonly prototype?: object } | null;
  readonly isTransient: boolean;
  isDependencyTreeStatic(): boolean;
}

/** What it reads of `ModulesContainer`. */
type Modules = ReadonlyMap<
  string,
  Readonly<Record<'providers' | 'controllers', ReadonlyMap<unknown, Wrapper>>>
>;

const HAS_SCHEDULE = Symbol.for('pawl.every');
/** For each client whose application has started, the classes that it has started with. */
const STARTED = new WeakMap<Pawl, ReadonlySet<unknown>>();

export function markAsScheduled(prototype: object): void {
  Object.defineProperty(prototype, HAS_SCHEDULE, { value: true, configurable: true });
}

/** @throws InvalidArgumentError if the application has already started without this class */
export function checkCanStart({ constructor: type }: object, pawl: Pawl): void {
  if (STARTED.get(pawl)?.has(type) === false)
    throw neverStarts(type, 'is created after the application has started, as in a lazy-loaded module');
}

/**
 * A Nest module that checks the scopes of the application's providers. Only the container knows them, because a provider also
 * becomes request-scoped through its dependencies. Without `@nestjs/core`, there is nothing to check.
 */
export async function scopeCheckModule(): Promise<object> {
  const module = class PawlScopeCheck {};
  let token: unknown;
  try {
    // @ts-expect-error Pawl is built without Nest.
    token = (await import('@nestjs/core')).ModulesContainer;
  } catch {
    return { module };
  }
  // The token is unknown to an application that has another copy of Nest.
  const inject = [Pawl, { token, optional: true }];
  const useFactory = (pawl: Pawl, modules: Modules | undefined) => ({
    onModuleInit: () => modules && STARTED.set(pawl, checkScopes(modules)),
  });
  return { module, providers: [{ provide: Symbol('the scope check of @Every'), inject, useFactory }] };
}

/** @returns the classes that have a schedule @throws InvalidArgumentError */
function checkScopes(modules: Modules): Set<unknown> {
  const scheduled = new Set<unknown>();
  for (const { providers, controllers } of modules.values()) {
    for (const wrapper of [...providers.values(), ...controllers.values()]) {
      const { metatype } = wrapper;
      if (!metatype?.prototype || !(HAS_SCHEDULE in metatype.prototype)) continue;
      if (wrapper.isTransient) throw neverStarts(metatype, 'is transient');
      if (!wrapper.isDependencyTreeStatic())
        throw neverStarts(metatype, 'is request-scoped, or depends on a provider that is');
      scheduled.add(metatype);
    }
  }
  return scheduled;
}

function neverStarts({ name }: { readonly name: string }, why: string): Error {
  return invalidArgument(
    '@Every',
    `@Every needs a provider that Nest creates once, at startup, but ${name} ${why}. Move the method to a provider in the default scope, in a module that your application imports.`,
  );
}
