import { DatabaseSync } from 'node:sqlite';
import { once, sqliteOnceStore } from 'pawl/fences/once';

const store = sqliteOnceStore(new DatabaseSync('once.db', { timeout: 5000 }));
const sendReminder = async () => ({ messageId: 'm-1' }); // the effect
const { messageId } = await once(store, 'invoice 42, reminder 2', sendReminder, { onCrash: 'refuse' });
console.log(messageId);
