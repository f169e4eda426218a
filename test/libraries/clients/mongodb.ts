import { logStatement } from './logger.ts';

const MONITORED = { monitorCommands: true };
const logCommand = ({ commandName }) => logStatement(commandName);

/** Opens a transaction as the driver's manual shows it, with the retries that it brings. */
const withTransaction = (client, work) => client.withSession((session) => session.withTransaction(work));

export async function mongodb({ url, driver }, from = 'mongodb') {
  const { MongoClient } = await import(from);
  const client = await new MongoClient(url, { ...MONITORED, ...driver })
    .on('commandStarted', logCommand)
    .connect();
  const invoices = client.db().collection('invoice');
  const write = (session, total) => invoices.updateOne({ _id: 1 }, { $set: { total } }, { session });
  return {
    db: client,
    read: async (session) => (await invoices.findOne({ _id: 1 }, { session })).total,
    write,
    writeUnfenced: (total) => write(undefined, total),
    fail: (session) => invoices.insertOne({ _id: 1 }, { session }),
    commit: (session) => session.commitTransaction(),
    transaction: (work) => withTransaction(client, work),
    close: () => client.close(),
  };
}

export async function mongoose({ url, driver }) {
  const { default: library } = await import('mongoose');
  const connection = await library.createConnection(url, driver).asPromise();
  connection.set('debug', (_collection, method) => logStatement(method));
  const schema = new library.Schema({ _id: Number, total: Number }, { autoCreate: false, versionKey: false });
  const Invoice = connection.model('Invoice', schema, 'invoice');
  const write = (session, total) => Invoice.updateOne({ _id: 1 }, { total }, { session });
  return {
    db: connection,
    read: async (session) => (await Invoice.findById(1).session(session ?? null)).total,
    write: (session, total) => write(session, total).exec(),
    writeUnfenced: (total) => write(undefined, total),
    fail: (session) => Invoice.create([{ _id: 1 }], { session }),
    commit: (session) => session.commitTransaction(),
    transaction: (work) => connection.transaction(work),
    close: () => connection.close(),
  };
}
