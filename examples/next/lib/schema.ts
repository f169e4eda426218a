import { integer, pgTable } from 'drizzle-orm/pg-core';

export const events = pgTable('event', {
  id: integer().primaryKey().generatedAlwaysAsIdentity(),
  seats: integer().notNull(),
  sold: integer().notNull().default(0),
  price: integer().notNull().default(20),
});
