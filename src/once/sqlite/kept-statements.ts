import { remember } from '../../collections/caches.ts';
import { messageOf } from '../../errors/message-of.ts';

type Value = string | number | null;

interface Statement {
  all(...values: Value[]): unknown[];
}

/** A store has about 15 statements, and one more for each number of runs that it renews together. */
const MAX_KEPT = 100;

/** Returns a function that runs a statement, and keeps it compiled. Compiling takes longer than the replay of a result. */
export function keptStatements(db: {
  prepare(text: string): Statement;
}): (text: string, ...values: Value[]) => unknown[] {
  const statements = new Map<string, Statement>();
  const run = (text: string, values: Value[]) => {
    const statement = statements.get(text) ?? db.prepare(text);
    remember(statements, text, statement, MAX_KEPT);
    return statement.all(...values);
  };
  return (text, ...values) => {
    try {
      return run(text, values);
    } catch (error) {
      // `node:sqlite` finalizes the statements of a database that is closed, which the application may open again.
      if (!messageOf(error).includes('finalized')) throw error;
      statements.clear();
      return run(text, values);
    }
  };
}
