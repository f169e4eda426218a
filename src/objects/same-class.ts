/*
 * A program can have two copies of Pawl: two versions, or the ES modules and the CommonJS build. Each copy has its own classes,
 * so `instanceof` would not recognise the errors of the other one.
 */

const COPY = Symbol.for('pawl.copy');
const THIS_COPY = Symbol('this copy');

/**
 * Makes `instanceof` of `base` and its subclasses accept an object of the class with the same name in another copy. The classes
 * must declare a static `name`, which a minifier keeps.
 */
export function shareAcrossCopies(base: abstract new (...args: never[]) => object): void {
  Object.defineProperty(base.prototype, COPY, { value: THIS_COPY });
  Object.defineProperty(base, Symbol.hasInstance, { value: hasInstance });
}

function hasInstance(this: { readonly name: string; readonly prototype: object }, value: unknown): boolean {
  if (typeof value !== 'object' || value === null || !(COPY in value)) return false;
  const isForeign = value[COPY] !== THIS_COPY;
  for (let each = Object.getPrototypeOf(value); each !== null; each = Object.getPrototypeOf(each)) {
    if (each === this.prototype || (isForeign && each.constructor.name === this.name)) return true;
  }
  return false;
}
