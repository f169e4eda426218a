import { warnOnce } from '../runtime/warnings.ts';
import { has } from './adapter.ts';
import { INSTALL_GUARD, type StatementGuard, UNWATCHED } from './sql.ts';

/*
 * Prisma 8 has no documented way to watch one transaction: middleware is fixed when the client is created, and neither `tx.orm`
 * nor a prepared statement goes through `tx.query`. But the fence has to see them. If a statement that the callback didn't await
 * failed after the fence's last check, Postgres would turn the `COMMIT` into a rollback, and Prisma would report success. So we
 * watch the driver's transaction, through which every statement passes.
 */

export interface Runtime {
  connection(
    ...args: unknown[]
  ): Promise<{ transaction(...args: unknown[]): Promise<{ driverTx?: unknown }> }>;
}

/** A transaction or a savepoint of Prisma's driver. */
interface DriverTransaction {
  query(request: { sql: string }): AsyncIterable<unknown>;
  /** Since Prisma 8.1, a faster form of `query`. If it returns `undefined`, Prisma calls `query` instead. */
  queryAll?(): unknown;
  execute(request: { sql: string }): Promise<unknown>;
  savepoint(name: string): Promise<DriverTransaction>;
}

/**
 * Routes all statements of a transaction through `guard`.
 *
 * @param begin begins the transaction, and passes its body to `watched`
 */
export function watchTransaction<T>(
  runtime: Runtime | undefined,
  guard: StatementGuard,
  begin: (watched: (body: () => Promise<T>) => Promise<T>) => Promise<T>,
): Promise<T> {
  let driverTx: unknown;
  const start = () => begin((body) => runWatched(driverTx, guard, body));
  if (!has<Runtime>(runtime, 'connection')) return start();
  // Prisma asks for its connection synchronously, so no other caller sees this replacement.
  const { connection: acquire } = runtime;
  runtime.connection = async (...args) => {
    const connection = await acquire.apply(runtime, args);
    const { transaction } = connection;
    connection.transaction = async (...options) => {
      const begun = await transaction.apply(connection, options);
      driverTx = begun.driverTx;
      return begun;
    };
    return connection;
  };
  try {
    return start();
  } finally {
    runtime.connection = acquire;
  }
}

async function runWatched<T>(driverTx: unknown, guard: StatementGuard, body: () => Promise<T>): Promise<T> {
  if (!has<DriverTransaction>(driverTx, 'query', 'execute', 'savepoint')) {
    warnOnce(
      UNWATCHED,
      "Pawl cannot see this Prisma client's statements, so a write after a raw COMMIT would not be fenced. " +
        `Pass the client that postgres() returns, or upgrade Pawl. ${INSTALL_GUARD}`,
    );
    return body();
  }
  const execute = driverTx.execute.bind(driverTx);
  let hasNested = false;
  watchStatements(driverTx, (text, send) => {
    hasNested ||= text === 'SAVEPOINT';
    return guard.send(text, send);
  });
  try {
    return await body();
  } catch (error) {
    // While a nested transaction is open, Prisma closes the connection instead of rolling back. A statement that hangs would
    // outlive that and keep its locks, so queue behind it while `maxHoldMs` can still cancel it.
    if (hasNested) await execute({ sql: 'SELECT 1' }).catch(() => {});
    throw error;
  }
}

function watchStatements(tx: DriverTransaction, send: StatementGuard['send']): DriverTransaction {
  const { query, execute, savepoint } = tx;
  tx.queryAll = () => undefined;
  tx.execute = (request) => send(request.sql, () => execute.call(tx, request));
  tx.savepoint = async (name) =>
    watchStatements(await send('SAVEPOINT', () => savepoint.call(tx, name)), send);
  tx.query = async function* (request) {
    // A cursor occupies the connection until its last row has been read, so the guard must count it as running until then.
    const finished = Promise.withResolvers<void>();
    let isAllowed = false;
    const sent = send(request.sql, () => {
      isAllowed = true;
      return finished.promise;
    });
    // On Postgres, the guard decides synchronously. If it has said no, this throws its error.
    if (!isAllowed) await sent;
    try {
      yield* query.call(tx, request);
    } finally {
      finished.resolve();
    }
  };
  return tx;
}
