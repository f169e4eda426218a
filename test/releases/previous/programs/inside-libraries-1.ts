import { connect } from 'pawl';
import { isPawlError } from 'pawl';

const pawl = await connect(process.env.REDIS_URL);


export const requestLock = <T>(name: string, work: () => T | PromiseLike<T>) =>
  pawl.withLock(name, { maxHoldMs: 45_000 }, async () => work()).catch((error) => {
    if (isPawlError(error, 'PAWL_LEASE_LOST') && error.finished) return error.value as T;
    throw error;
  });
