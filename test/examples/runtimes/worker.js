import { use } from './use.js';

export default {
  async fetch(request) {
    const { address } = await request.json();
    return Response.json(await use(address).catch((error) => `${error.code} ${error.message}`));
  },
};
