import { PrismaPg } from '@prisma/adapter-pg';
import { createPawl } from 'pawl';
import { type Prisma, PrismaClient } from './generated/client.ts';

const url = process.env.DATABASE_URL ?? 'postgres://localhost/shop';
const prisma = new PrismaClient({ adapter: new PrismaPg({ connectionString: url }) });

// sample: prisma.$transaction

console.log(await prisma.invoice.findMany());
await pawl.close();
await prisma.$disconnect();
