/**
 * Turns TLS off in a MySQL connection string. Pawl would otherwise use the TLS that the server offers, and the other contestants
 * wouldn't. The benchmarks' Postgres servers offer none.
 */
export function withoutTls(address: string): string {
  return `${address}?ssl=false`;
}
