// The test writes next-chat.js and order.js, following docs/deploy/nextjs.md.
import { setTimeout as sleep } from 'node:timers/promises';
import { after } from 'next/server';
import { send } from '../../next-chat.js';
import { updateOrder } from '../../order.js';
import { modelOf } from '../../routes.js';

export async function POST(request) {
  const [kind, id] = new URL(request.url).searchParams.get('lock').split(':');
  if (kind === 'chat') {
    const response = send(id, modelOf(id, 'first'), 'first');
    after(response);
    return response;
  }
  await updateOrder(Number(id));
  await sleep(300); // Stands for a query that needs no lock.
  return Response.json('saved');
}
