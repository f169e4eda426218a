/** Gives `test/fences/mongodb` the packages of this folder, which has Mongoose and a newer driver than the project's root. */
export { MongoClient } from 'mongodb';
export { Mongoose } from 'mongoose';

export const DRIVER_URL = import.meta.resolve('mongodb');
