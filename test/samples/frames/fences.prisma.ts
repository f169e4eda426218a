import { PrismaPg } from '@prisma/adapter-pg';
import { connect } from 'pawl';
import { PrismaClient } from './generated/client.ts';

const prisma = new PrismaClient({ adapter: new PrismaPg({ connectionString: process.env.DATABASE_URL }) });
const pawl = await connect(prisma);

// sample: lease.transaction(prisma

console.log(await prisma.invoice.findMany());
await pawl.close();
await prisma.$disconnect();
