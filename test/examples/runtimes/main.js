import { use } from './use.js';

console.log(JSON.stringify(await use(...process.argv.slice(2))));
