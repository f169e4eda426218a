export { type FileChange, type FileFence, type FileFenceOptions, fileFence } from './fence.ts';
export type { FileData } from './replacement.ts';
