import { checkLinearizable } from 'pawl/testing';

const [contradiction] = checkLinearizable([
  { kind: 'acquire', lock: 'x', session: 'a', client: 'a', reply: 7n, calledAtMs: 0, returnedAtMs: 1 },
  { kind: 'acquire', lock: 'x', session: 'b', client: 'b', reply: 8n, calledAtMs: 2, returnedAtMs: 3 },
  { kind: 'release', lock: 'x', session: 'a', client: 'a', token: 7n, reply: 'released', calledAtMs: 4, returnedAtMs: 5 },
]);
console.log(contradiction?.message);
if (!contradiction?.message.includes('session "a" holds it with token 7')) throw new Error('It should say so.');
