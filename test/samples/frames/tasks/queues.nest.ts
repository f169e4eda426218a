import { WorkerHost } from '@nestjs/bullmq';

class Accounts extends WorkerHost {
  async process() {}
  // sample: onModuleDestroy
}
