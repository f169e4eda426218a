import { connect } from 'pawl';

const pawl = await connect();
const sendInvoices = () => {};

pawl.every('invoice', '0 0 1 * *', sendInvoices, { onCrash: 'repeat', pollMs: 10_000 });
await pawl.close();
