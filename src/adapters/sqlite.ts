import { type Adapter, has } from './adapter.ts';
import type { Row, SqliteDatabase, SyncSqliteHandle } from './sql.ts';

const RUNNING = new Set<PropertyKey>(['run', 'get', 'all', 'iterate']);

/** The two libraries have the same methods. */
export const sqlite: Adapter<SyncSqliteHandle> = {
  name: 'node:sqlite, better-sqlite3',
  open(database) {
    if (!has<SqliteDatabase>(database, 'prepare', 'exec')) return undefined;
    return {
      dialect: 'sqlite-sync',
      database,
      owner: database,
      rows: async (text, values = []) => database.prepare(text).all(...(values as string[])) as Row[],
      change: async (text, values = []) =>
        Number((database.prepare(text).run(...(values as string[])) as { changes: unknown }).changes),
      guarded: (check) =>
        around(database, (method, [text], call) => {
          if (method === 'exec') check(String(text));
          if (method !== 'prepare') return call();
          return around(call() as object, (used, _args, run) => {
            if (RUNNING.has(used)) check(String(text));
            return run();
          });
        }),
    };
  },
};

/** A view of `target` whose method calls go through `handle`. Native methods need `target` itself as `this`. */
function around<T extends object>(
  target: T,
  handle: (method: PropertyKey, args: unknown[], call: () => unknown) => unknown,
): T {
  const view: T = new Proxy(target, {
    get(_, name) {
      const member = Reflect.get(target, name);
      if (typeof member !== 'function' || name === 'constructor') return member;
      return (...args: unknown[]) => {
        const result = handle(name, args, () => member.apply(target, args));
        return result === target ? view : result;
      };
    },
  });
  return view;
}
