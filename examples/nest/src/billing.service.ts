import { setTimeout } from 'node:timers/promises';
import { Inject, Injectable, Logger } from '@nestjs/common';
import type { Lease } from 'pawl';
import { Every } from 'pawl/nest';
import { PrismaService } from './prisma.service.js';

@Injectable()
export class BillingService {
  private readonly logger = new Logger('Billing');

  constructor(@Inject(PrismaService) private readonly prisma: PrismaService) {}

  /** Turns all usage that is not billed yet into one invoice. Every instance has the schedule, and one of them runs each tick. */
  @Every('billing', '*/2 * * * * *', { onCrash: 'repeat', fenced: true })
  async bill(lease: Lease): Promise<void> {
    // Read through the fence too: from now on, it refuses the writes of earlier holders.
    const usage = await lease.transaction(this.prisma, (tx) =>
      tx.usage.findMany({ where: { billed: false } }),
    );
    if (usage.length === 0) return;

    this.logger.log(`working with token ${lease.token}`);
    // Stands for slow work outside the database, such as asking for tax rates.
    await setTimeout(Number(process.env.WORK_MS ?? 100));

    await lease.transaction(this.prisma, async (tx) => {
      await tx.invoice.create({ data: { cents: usage.reduce((sum, { cents }) => sum + cents, 0) } });
      await tx.usage.updateMany({ where: { id: { in: usage.map(({ id }) => id) } }, data: { billed: true } });
    });
  }
}
