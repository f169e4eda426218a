// Stands for a payment provider. A request with a known Idempotency-Key charges nothing, and gets the first answer again.
import { createServer } from 'node:http';
import { json } from 'node:stream/consumers';

const charges = new Map();

createServer(async (request, response) => {
  const { cents } = await json(request).catch(() => ({}));
  const key = request.headers['idempotency-key'];
  if (key === undefined || !Number.isInteger(cents)) {
    response.writeHead(400).end(JSON.stringify({ error: 'Send cents and an Idempotency-Key.' }));
    return;
  }
  console.log(`${charges.has(key) ? 'replayed' : 'charged'} ${cents} cents`);
  if (!charges.has(key)) charges.set(key, { id: `ch_${charges.size + 1}` });
  response.end(JSON.stringify(charges.get(key)));
}).listen(process.env.PORT ?? 4000, '127.0.0.1');
