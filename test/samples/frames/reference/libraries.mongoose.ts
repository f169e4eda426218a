import mongoose, { type ClientSession } from 'mongoose';
import { createPawl } from 'pawl';

const url = process.env.MONGO_URL ?? 'mongodb://localhost/shop?replicaSet=rs0';
await mongoose.connect(url);
const schema = new mongoose.Schema({ _id: Number, total: { type: Number, required: true } });
const Invoice = mongoose.model('Invoice', schema, 'invoice');

// sample: mongoose.connection

console.log(await Invoice.find().lean());
await pawl.close();
await mongoose.disconnect();
