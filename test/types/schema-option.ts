import { type ConnectOptions, connect, createPawl } from 'pawl';
import { PawlModule } from 'pawl/nest';

await connect('postgres://', { schema: 'shop_locks' });
createPawl('postgres://', { schema: process.env.LOCK_SCHEMA, maxWaiters: 5 });
PawlModule.forRoot({ schema: 'shop_locks', fence: { schema: process.env.FENCE_SCHEMA } });
// @ts-expect-error The option is misspelled.
createPawl('postgres://', { schemas: 'shop_locks' });

// U1: a program may already have a `schema` of its own next to Pawl's options.
interface Mine extends ConnectOptions {
  schema: object;
}
export const open = ({ schema, ...options }: Mine) => [schema, connect('locks.db', options)];
// U1: it may also derive its options from the function.
export interface Derived extends NonNullable<Parameters<typeof connect>[1]> {
  verbose: boolean;
}
export const passOn = (options: Mine) => [connect('locks.db', options), PawlModule.forRoot(options)];
