/** Like the query of an ORM, this runs once for each call of its `then`. */
export function lazyQuery<T>(run: () => T): PromiseLike<T> {
  const method = 'then';
  return { [method]: (resolve) => resolve(run()), toSQL() {} };
}
