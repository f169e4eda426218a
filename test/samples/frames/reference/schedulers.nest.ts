import type { INestApplication } from '@nestjs/common';
import type { Lease } from 'pawl';

declare const limits: { waitMs: number; maxHoldMs: number };
declare function handle(lease: Lease, job: Job): Promise<void>;
// sample: class Accounts

declare const app: INestApplication;
// sample: function startDrain
