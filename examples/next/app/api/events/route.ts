import { db } from '@/lib/database';
import { events } from '@/lib/schema';

/** Creates an event. Its id does not exist yet, so there is no lock to take: the guard has `--allow-insert`. */
export async function POST(request: Request) {
  const { seats } = (await request.json().catch(() => null)) ?? {};
  if (!Number.isInteger(seats) || seats < 1 || seats > 1_000_000)
    return Response.json({ error: 'seats must be a number from 1 to 1000000' }, { status: 400 });
  const [event] = await db.insert(events).values({ seats }).returning();
  return Response.json(event, { status: 201 });
}
