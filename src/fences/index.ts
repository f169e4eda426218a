export * from '../errors/fence-errors.ts';
export * from '../errors/once-errors.ts';
export { isToken, MAX_TOKEN, parseToken, type Token } from '../tokens/token.ts';
export type { Bearer, BearerRules, SequencerRules, SignedToken } from './bearer.ts';
export { Fence } from './fence.ts';
