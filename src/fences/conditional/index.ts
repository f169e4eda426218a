export { type HttpResourceOptions, httpResource, type Representation } from './http-resource.ts';
export {
  type MysqlLike,
  mysqlRunner,
  type PgLike,
  pgRunner,
  type RowChange,
  type SqliteLike,
  type SqlRowOptions,
  type SqlRunner,
  type SqlValue,
  sqliteRunner,
  sqlRow,
} from './sql-row.ts';
export { type Updated, type UpdateOptions, updateIfUnchanged, type Versioned } from './update.ts';
