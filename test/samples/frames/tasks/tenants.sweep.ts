// This frame is only type-checked. test/guides/table.ts and tenants.long.test.ts run the sample.
declare const pool: import('pg').Pool;
declare const pawl: import('pawl').Pawl;
declare function sendDigest(id: number, options: { signal: AbortSignal }): Promise<void>;

// sample: function sweepDigests
