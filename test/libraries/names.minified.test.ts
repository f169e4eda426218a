import { PostgresAdapter } from 'kysely';
import { MongoClient } from 'mongodb';
import { Pawl } from 'pawl';
import { expect, it } from 'vitest';

it('the classes of Pawl, of ES modules and of CommonJS have lost their names', () => {
  for (const [name, value] of Object.entries({ Pawl, PostgresAdapter, MongoClient }))
    expect(value.name).not.toBe(name);
});
