// This frame is only type-checked. test/guides/table.ts runs the sample.
declare const pawl: import('pawl').Pawl;
declare function sendReport(): Promise<void>;

// sample: cron.schedule(
