/**
 * `never` in a call, and `any` where a program wraps or stubs the method. `Parameters` sees only the last overload of `withLock`,
 * which took a name in 0.1.0 and a list in 0.2.0. With this type, the wrappers of both compile.
 */
export type InWrappers<X> = unknown extends X ? ReturnType<typeof JSON.parse> : never;
