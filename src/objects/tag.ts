/** The built-in kind of a value, such as `Map` or `Response`. Unlike `instanceof`, this works across realms and polyfills. */
export function tagOf(value: unknown): string {
  return Object.prototype.toString.call(value).slice('[object '.length, -1);
}
