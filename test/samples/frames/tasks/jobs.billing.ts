// This frame is only type-checked. test/guides/table.ts runs the sample.
declare const pool: import('pg').Pool;
declare const pawl: import('pawl').Pawl;

// sample: pay-interest
