export { type AdaptedClient, adapt, type SqlClientDescription } from './custom.ts';
export type { Row, RunOutside, SqlDialect, SqlStatements, SqlTransaction, StatementGuard } from './sql.ts';
