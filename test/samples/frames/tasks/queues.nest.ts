import { WorkerHost } from '@nestjs/bullmq';
import type { INestApplication } from '@nestjs/common';

class Accounts extends WorkerHost {
  async process() {}
  // sample: onModuleDestroy
}

declare const app: INestApplication;
// sample: function startDrain
