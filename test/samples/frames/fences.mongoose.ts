import mongoose from 'mongoose';
import { connect } from 'pawl';

await mongoose.connect(String(process.env.MONGO_URL));
const Invoice = mongoose.model('Invoice', new mongoose.Schema({ _id: Number, total: Number }), 'invoice');
const pawl = await connect(mongoose);

// sample: mongoose.connection

console.log(await Invoice.find().lean());
await pawl.close();
await mongoose.disconnect();
