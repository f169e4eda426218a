import type { Pawl } from 'pawl';
import type { Pool } from 'pg';

declare const pawl: Pawl;
declare const pool: Pool;
declare const oncePool: Pool;
declare const connection: { host: string; port: number };
declare function sendReceipt(payment: unknown, key: string): Promise<void>;

// sample: new Worker
// sample: function handle
