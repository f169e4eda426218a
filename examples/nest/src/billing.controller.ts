import { Body, Controller, Get, Inject, ParseIntPipe, Post } from '@nestjs/common';
import { PrismaService } from './prisma.service.js';

@Controller()
export class BillingController {
  constructor(@Inject(PrismaService) private readonly prisma: PrismaService) {}

  @Post('usage')
  addUsage(@Body('cents', ParseIntPipe) cents: number) {
    return this.prisma.usage.create({ data: { cents } });
  }

  @Get('invoices')
  listInvoices() {
    return this.prisma.invoice.findMany({ orderBy: { id: 'asc' } });
  }
}
