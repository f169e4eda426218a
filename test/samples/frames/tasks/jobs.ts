// This frame is only type-checked. test/guides/table.ts runs the sample.
declare const pawl: import('pawl').Pawl;
declare function paySellers(lease: import('pawl').Lease, tick: Date): Promise<void>;

// sample: paySellers
