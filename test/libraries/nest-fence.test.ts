import { DatabaseSync } from 'node:sqlite';
import { NestFactory } from '@nestjs/core';
import { expect, it, onTestFinished } from 'vitest';
import { memoryEngine } from '../../src/engines/memory/index.ts';
import { Pawl } from '../../src/index.ts';
import { PawlModule } from '../../src/nest/index.ts';

it('S7: the client of PawlModule uses its option fence (docs/reference/transactions.md)', async () => {
  const module = PawlModule.forRoot({ where: memoryEngine(), fence: { table: 'shop_fence' } });
  const app = await NestFactory.createApplicationContext(module, { logger: false, abortOnError: false });
  onTestFinished(() => app.close());
  using db = new DatabaseSync(':memory:');
  await app.get(Pawl).transaction('invoice', db, () => {});
  expect(db.prepare("SELECT 1 FROM shop_fence WHERE resource = 'invoice'").all()).toHaveLength(1);
});
