import { DataTypes, Sequelize } from 'sequelize';
import { logStatement } from './logger.ts';
import { statements } from './sql.ts';

export function sequelizeOnMariadb({ url, options }) {
  return sequelize({ dialect: 'mariadb', url: url.replace('mysql:', 'mariadb:'), options });
}

export async function sequelize({ dialect, url, replication, options }) {
  const db =
    dialect === 'sqlite'
      ? new Sequelize({
          dialect,
          storage: url,
          dialectModule: await import('./sqlite3-api.ts'),
          logging: logStatement,
        })
      : new Sequelize(url, { logging: logStatement, ...(replication && { replication }), ...options });
  const model = { tableName: 'invoice', timestamps: false };
  const Invoice = db.define('invoice', { total: DataTypes.INTEGER }, model);
  return {
    ...statements(db, (tx, text) => db.query(text, tx === db ? {} : { transaction: tx })),
    read: async (transaction) => (await Invoice.findByPk(1, { transaction })).total,
    write: (transaction, total) => Invoice.update({ total }, { where: { id: 1 }, transaction }),
    transaction: (work) => db.transaction(work),
    savepoint: (transaction, work) => db.transaction({ transaction }, work),
    close: () => db.close(),
  };
}
