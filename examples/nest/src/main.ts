import { Logger, Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { PawlModule } from 'pawl/nest';
import { BillingController } from './billing.controller.js';
import { BillingService } from './billing.service.js';
import { PrismaService } from './prisma.service.js';

const logger = new Logger('Pawl');
const locks = PawlModule.forRoot({
  where: process.env.DATABASE_URL,
  log: ({ level, message }) => logger[level === 'info' ? 'log' : level](message),
  defaults: { ttlMs: 5000, maxHoldMs: 60_000 },
});

@Module({
  imports: [locks],
  controllers: [BillingController],
  providers: [PrismaService, BillingService],
})
class AppModule {}

const app = await NestFactory.create(AppModule);
app.enableShutdownHooks();
await app.listen(process.env.PORT ?? 3000, '127.0.0.1');
