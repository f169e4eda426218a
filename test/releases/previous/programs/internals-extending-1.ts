import { postgresFence } from 'pawl/fences/postgres';
import { Pool, type PoolClient } from 'pg';
import { adapt, type SqlStatements } from 'pawl/adapters';

const pool = new Pool();


function statements(client: Pool | PoolClient): SqlStatements {
  const query = (text: string, values?: readonly unknown[]) => {
    if (!values) return client.query(text);
    let at = 0;
    return client.query(text.replaceAll('?', () => `$${++at}`), [...values]);
  };
  return {
    rows: async (text, values) => (await query(text, values)).rows,
    change: async (text, values) => (await query(text, values)).rowCount ?? 0,
  };
}

const db = adapt<(text: string) => Promise<unknown>>({
  dialect: 'postgres',
  ...statements(pool),
  async transaction(body, guard) {
    const client = await pool.connect();
    const ignore = () => {};
    client.on('error', ignore); // Postgres closes the connection at the idle timeout.
    try {
      await client.query('BEGIN ISOLATION LEVEL READ COMMITTED');
      const tx = (text: string) => guard.send(text, () => client.query(text));
      const result = await body(tx, statements(client));
      await client.query('COMMIT');
      return result;
    } catch (error) {
      await client.query('ROLLBACK').catch(ignore);
      throw error;
    } finally {
      client.off('error', ignore);
      client.release();
    }
  },
});

const kept = await postgresFence().transaction(db, 'note:1', { token: 7n }, async (run) => {
  await run('CREATE TABLE note (text text)');
  return run;
});
// The transaction has ended, so the guard must reject this statement.
await kept('DROP TABLE note').catch((error) => console.log(error.code));
await pool.end();
