import { type Adapter, has, unsupported } from './adapter.ts';
import {
  dialectNamed,
  otherDialect,
  type Row,
  type SqlHandle,
  type SqlStatements,
  type StatementGuard,
} from './sql.ts';

/** A `Sequelize`, or one of its transactions. */
export type Sequelize =
  | { getQueryInterface(): unknown; transaction(...args: never[]): unknown }
  | { afterCommit(...args: never[]): unknown; commit(): unknown };

export type SequelizeTransaction<D> = D extends { transaction(...args: never[]): Promise<infer Tx> }
  ? Tx
  : never;

interface Transaction {
  readonly sequelize: Database;
  readonly parent?: Transaction;
  readonly finished?: string;
}

interface Options {
  readonly transaction?: Transaction | null;
  readonly completesTransaction?: boolean;
}

interface Database {
  readonly options: { readonly storage?: string };
  getDialect(): string;
  query(text: string, options: object): Promise<unknown>;
  transaction<T>(options: object, body: (transaction: Transaction) => Promise<T>): Promise<T>;
  addHook(
    event: 'beforeQuery',
    hook: (options: Options, query: { run(sql: string): Promise<unknown> }) => void,
  ): unknown;
}

export const sequelize: Adapter<SqlHandle> = {
  name: 'Sequelize',
  ended: /has been called on this transaction/,
  unwrap: (error) => error.original,
  open(client) {
    const own = has<Transaction>(client, 'afterCommit', 'commit') ? client : null;
    const db = own?.sequelize ?? client;
    if (!has<Database>(db, 'getQueryInterface', 'getDialect', 'addHook')) return undefined;
    const dialect = dialectNamed(db.getDialect());
    if (dialect === undefined) return otherDialect('Sequelize', db.getDialect());
    if (dialect === 'sqlite' && (db.options.storage ?? ':memory:') === ':memory:')
      return unsupported('In memory, all transactions of Sequelize share one connection. Use a file.');
    // With `Sequelize.useCLS`, the instance itself stands for the transaction of the present call.
    const cls = (db.constructor as { _cls?: { get(key: string): Transaction | undefined } })._cls;
    const present = own ?? cls?.get('transaction') ?? null;
    return {
      dialect,
      owner: db,
      inTransaction: present !== null && present.finished === undefined,
      ...statements(db, present),
      transaction(body, guard) {
        watch(db);
        return db.transaction(dialect === 'postgres' ? { isolationLevel: 'READ COMMITTED' } : {}, (tx) => {
          guards.set(tx, guard);
          guard.watch(tx, 'commit', () => 'COMMIT');
          return body(tx, statements(db, tx));
        });
      },
      outside: (text) => statements(db, null).change(text),
    };
  },
};

const guards = new WeakMap<Transaction, StatementGuard>();
const watched = new WeakSet<Database>();

function watch(db: Database): void {
  if (watched.has(db)) return;
  watched.add(db);
  db.addHook('beforeQuery', ({ transaction, completesTransaction }, query) => {
    let root = transaction;
    while (root?.parent) root = root.parent;
    const guard = root && guards.get(root);
    if (!guard) return;
    const { run } = query;
    query.run = (...args) => {
      const send = () => run.apply(query, args);
      // After its own COMMIT or ROLLBACK, Sequelize refuses further statements itself.
      return completesTransaction ? guard.observe(args[0], send()) : guard.send(args[0], send);
    };
  });
}

function statements(db: Database, transaction: Transaction | null): SqlStatements {
  const query = (type: string, text: string, replacements?: readonly unknown[]) =>
    db.query(text, { type, transaction, replacements, raw: true, useMaster: true });
  return {
    rows: async (text, values) => (await query('SELECT', text, values)) as Row[],
    change: async (text, values) => Number(await query('BULKUPDATE', text, values)),
  };
}
