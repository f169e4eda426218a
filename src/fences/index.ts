export { isToken, MAX_TOKEN, parseToken, type Token } from '../tokens/token.ts';
export type { Bearer, BearerRules, SequencerRules, SignedToken } from './bearer.ts';
export * from './errors.ts';
export { Fence } from './fence.ts';
