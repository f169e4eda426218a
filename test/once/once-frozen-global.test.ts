import { expect, it } from 'vitest';
import { runProgram } from '../support/servers/server-tools.ts';

it("U1, O6: a store works after globalThis is frozen, and once still doesn't hide its rollback", () => {
  const program = `
    import { DatabaseSync } from 'node:sqlite';
    import { once, sqliteOnceStore } from 'pawl/fences/once';
    Object.freeze(globalThis);
    const db = new DatabaseSync(':memory:');
    const store = sqliteOnceStore(db);
    for (const result of ['paid', 'paid again']) console.log(await once(store, 'a', () => result, { onCrash: 'refuse' }));
    const operation = () => db.exec("BEGIN; CREATE TRIGGER t BEFORE UPDATE ON pawl_once BEGIN SELECT RAISE(ROLLBACK, 'no'); END");
    await once(store, 'b', operation, { onCrash: 'refuse' }).catch(({ code }) => console.log(code));`;
  expect(runProgram(program, { NODE_NO_WARNINGS: '1' })).toBe('paid\npaid\nPAWL_ONCE_UNRECORDED\n');
});
