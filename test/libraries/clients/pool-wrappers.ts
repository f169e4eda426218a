import pg from 'pg';

/* Wrappers that applications put around a `pg` pool. Each lends a new object at every `connect()`. */

export function newPool({ url }, options = {}) {
  return new pg.Pool({ connectionString: url, ...options }).on('error', () => {});
}

/** Has only what Kysely needs, and sends each statement through `query`. */
export function wrapped(pool, query = (client, text, values) => client.query(text, values)) {
  return {
    end: () => pool.end(),
    async connect() {
      const client = await pool.connect();
      return { query: (...args) => query(client, ...args), release: () => client.release() };
    },
  };
}

/** Has all members of the pool, and lends what `viewOf` returns for a connection. */
export function lendingViews(pool, viewOf = (client) => new Proxy(client, {})) {
  const connect = (callback) => (callback ? pool.connect(callback) : pool.connect().then(viewOf));
  return new Proxy(pool, { get: (_, name) => (name === 'connect' ? connect : pool[name]) });
}
