/** The parts that the store's commands share. */

export const NOW_MS = { $toDouble: '$$NOW' };
export const BYTEWISE = { collation: { locale: 'simple' } };
export const WRITE_OPTIONS = { ...BYTEWISE, writeConcern: { w: 'majority', j: true } };
