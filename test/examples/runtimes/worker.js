import { onceStore } from 'pawl/fences/once';
import { pay, use } from './use.js';

/** The stores that this Worker wrongly keeps for its next request. */
const kept = new Map();

function payWithKeptStore(address) {
  if (!kept.has(address)) kept.set(address, onceStore(address));
  return pay(kept.get(address), `charge:${crypto.randomUUID()}`, () => 'paid');
}

export default {
  async fetch(request) {
    const { address, keepsStore } = await request.json();
    const result = keepsStore ? payWithKeptStore(address) : use(address);
    return Response.json(await result.catch((error) => `${error.code} ${error.message}`));
  },
};
