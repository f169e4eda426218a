import { StoreUnusableError } from '../errors/index.ts';
import { migrateCommand } from './schema-name.ts';

/** A `readOnly` engine found no store in its database, and may not create one. */
export class NoStoreError extends StoreUnusableError {
  static override readonly name: string = 'StoreUnusableError';

  /** @param what the place that lacks the store, such as `The schema "pawl"`. */
  constructor(what: string, schema?: string) {
    super(
      what,
      `Pawl has not stored any locks there yet. Check the connection string, or run ${migrateCommand(schema)}`,
    );
  }
}

/** The user has named no schema, and the only locks in the database are in other schemas. A new store would grant their locks again. */
export class UnnamedSchemaError extends StoreUnusableError {
  static override readonly name: string = 'StoreUnusableError';

  constructor(others: readonly string[]) {
    const names = others.map((name) => JSON.stringify(name)).join(', ');
    super(
      'The default schema "pawl"',
      `it doesn't exist, and this database has locks in ${names}. Name the schema that you mean with the schema option (--schema on the command line). ` +
        'If you want separate locks in "pawl", name that, or create it once with "pawl migrate --schema pawl"',
    );
  }
}
