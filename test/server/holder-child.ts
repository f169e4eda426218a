import { connect } from '../../src/client/connect.ts';

/** Acquires a lock, reports it, and holds it until the process is killed. */
const [, , url = '', name = '', ttlMs] = process.argv;
const pawl = await connect(url);
const { token } = await pawl.acquire(name, { ttlMs: Number(ttlMs), owner: { text: 'the first holder' } });
process.send?.(String(token));
setInterval(() => {}, 1000);
