import type { Pawl } from 'pawl';
import type { onceStore } from 'pawl/fences/once';
import type { Pool } from 'pg';

declare const pawl: Pawl;
declare const pool: Pool;
declare const store: ReturnType<typeof onceStore>;
declare const connection: { host: string; port: number };
declare function sendReceipt(payment: unknown, key: string): Promise<void>;

// sample: new Worker
// sample: function handle
