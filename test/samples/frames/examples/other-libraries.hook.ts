import { connect } from 'pawl';

const pawl = await connect(process.env.REDIS_URL);

// sample: const requestLock
