const urls = String(process.env.REDIS_URLS).split(',');
const saveInvoice = async (token: bigint) => console.log(`token ${token}`);

// sample: redlock({

for (const client of clients) client.disconnect();
