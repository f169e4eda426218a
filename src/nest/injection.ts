import { Pawl } from '../client/pawl.ts';
import { invalidArgument } from '../errors/invalid-argument.ts';
import { injectIntoProperty } from './metadata.ts';

/** A method with one of Pawl's decorators. */
export interface DecoratedMethod {
  readonly decorator: '@Every' | '@OncePer';
  readonly job: string;
  readonly prototype: object;
  readonly key: string | symbol;
}

/**
 * Has Nest give its client to each object of the method's class. So each application in a process uses its own.
 *
 * @param onInjection is called while the application starts, after all decorators have run. Its errors fail the start.
 * @returns a function that gets an object's client, and throws if Nest has not constructed the object
 * @throws InvalidArgumentError if the decorator isn't on an instance method
 */
export function injectClient(
  { decorator, job, prototype, key }: DecoratedMethod,
  method: unknown,
  onInjection: (provider: object, pawl: Pawl) => void,
): (provider: object) => Pawl {
  if (typeof method !== 'function' || typeof prototype === 'function')
    throw invalidArgument(
      decorator,
      `${decorator} only works on an instance method, but ${String(key)} is static or is not a method.`,
    );
  // If the module is missing, Nest's error quotes this name. A subclass that decorates the method again replaces the property.
  const property = `client for ${decorator}("${job}") on ${String(key)}: import PawlModule.forRoot()`;
  const storage = Symbol.for(property);
  Object.defineProperty(prototype, property, {
    configurable: true,
    set(this: object, pawl: Pawl) {
      if (Reflect.get(this, storage) === pawl) return;
      Object.defineProperty(this, storage, { value: pawl, configurable: true });
      onInjection(this, pawl);
    },
  });
  injectIntoProperty(prototype.constructor, property, Pawl);
  return (provider) => {
    const pawl: Pawl | undefined = Reflect.get(provider, storage);
    if (pawl !== undefined) return pawl;
    throw invalidArgument(
      decorator,
      `${decorator} has no Pawl client, because Nest did not construct this ${prototype.constructor.name}. Register the class as a provider, directly or with useClass, instead of using useFactory, useValue or new.`,
    );
  };
}
