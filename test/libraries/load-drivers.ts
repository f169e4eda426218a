import type { Deployment } from './databases/database.ts';

/**
 * Uses each cell's library once. A library loads its driver synchronously on first use, which can block a busy process until
 * other connections time out. So call this before the cells run concurrently.
 */
export async function loadDrivers(deployment: Deployment, cells): Promise<void> {
  const database = await (await deployment.reserve())();
  for (const { connect } of cells) {
    const client = await connect(await database.address());
    await client.writeUnfenced(0);
    await client.close();
  }
  await database.stop();
}
