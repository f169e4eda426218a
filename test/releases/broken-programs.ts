/**
 * The programs in `previous/programs` that we have broken on purpose. Each has the name under which the changelog explains its
 * break, as in `'readme-1.ts': 'oncePer'`.
 */
export const BROKEN_PROGRAMS: Record<string, string> = {};
