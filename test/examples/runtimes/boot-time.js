/* Prints when the machine started, by the clock that the SQLite store uses. */
import { systemClock } from 'pawl';

await systemClock.constructor.share(systemClock);
// A stall between the two readings can only make the result later.
console.log(Math.min(...[1, 2, 3].map(() => -systemClock.sinceBootMs() + Date.now())));
