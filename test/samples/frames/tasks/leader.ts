// This frame is only type-checked. test/guides/table.ts runs the sample.
import type { Lease } from 'pawl';

declare function publishNextBatch(lease: Lease): Promise<number>;

// sample: pawl.lead
