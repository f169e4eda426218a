import { DatabaseSync } from 'node:sqlite';
import { describe, onTestFinished } from 'vitest';
import { sqliteOnceStore } from '../../src/once/index.ts';
import { keepsCallsAtomic } from './races.ts';

describe('once in SQLite, if another process writes between two statements', () => {
  keepsCallsAtomic(() => {
    const db = new DatabaseSync(':memory:');
    onTestFinished(() => db.close());
    const store = sqliteOnceStore(db);
    let beforeStatement = () => {};
    const slow = sqliteOnceStore({
      exec: (text) => db.exec(text),
      prepare(text) {
        const statement = db.prepare(text);
        const step =
          (method) =>
          (...values) => {
            beforeStatement();
            return statement[method](...values);
          };
        return { all: step('all'), get: step('get'), run: step('run') };
      },
    });
    function race(step, call, rivals) {
      let [statements, results] = [0, undefined];
      beforeStatement = () => {
        if (++statements === step) results = rivals.map((rival) => rival(store));
      };
      const result = call(slow);
      return results && [result, ...results];
    }
    return { store, race };
  });
});
