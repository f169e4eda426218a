/* Prints when the machine started, by the clock that the SQLite store uses. */
import { SystemClock, systemClock } from './node_modules/pawl/dist/clock.js';

await SystemClock.share(systemClock);
// A stall between the two readings can only make the result later.
console.log(Math.min(...[1, 2, 3].map(() => -systemClock.sinceBootMs() + Date.now())));
