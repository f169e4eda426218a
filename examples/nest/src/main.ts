import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { ScheduleModule } from '@nestjs/schedule';
import { PawlModule } from 'pawl/nest';
import { BillingController } from './billing.controller.js';
import { BillingService } from './billing.service.js';
import { PrismaService } from './prisma.service.js';

@Module({
  imports: [ScheduleModule.forRoot(), PawlModule.forRoot({ where: process.env.DATABASE_URL })],
  controllers: [BillingController],
  providers: [PrismaService, BillingService],
})
class AppModule {}

const app = await NestFactory.create(AppModule);
app.enableShutdownHooks();
await app.listen(process.env.PORT ?? 3000, '127.0.0.1');
