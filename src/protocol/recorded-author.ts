/**
 * Names the client that took a lock away from its holder. First comes `known`, the client's name at the server. Then comes
 * `said`, the name that the client gave itself. `said` is quoted, so that no client can pretend to be another.
 */
export function recordedAuthor(known: string, said: string): string {
  return said === known ? known : `${known} (says: ${JSON.stringify(said)})`;
}

/** Whether `author` names a client that called itself `said`. See {@link recordedAuthor}. */
export function isAuthor(author: string, said: string): boolean {
  return author === said || author.endsWith(` (says: ${JSON.stringify(said)})`);
}
