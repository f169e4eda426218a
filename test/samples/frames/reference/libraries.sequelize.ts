import { createPawl } from 'pawl';
import { DataTypes, Sequelize, type Transaction } from 'sequelize';

const connectionString = process.env.DATABASE_URL ?? 'postgres://localhost/shop';
const db = new Sequelize(connectionString, { logging: false });
const Invoice = db.define(
  'invoice',
  { total: DataTypes.INTEGER },
  { tableName: 'invoice', timestamps: false },
);

// sample: findByPk

console.log(await Invoice.findAll({ raw: true }));
await pawl.close();
await db.close();
