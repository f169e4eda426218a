/**
 * Uses a connection string through everything in Pawl that opens one, and prints what became of each as JSON. Pawl loads its drivers by
 * name, so this is a process of its own, in which those names can lead to other versions.
 *
 * Arguments: the connection string, the suffix of the drivers' packages (such as `-oldest`), and the entrances.
 */
import { randomUUID } from 'node:crypto';
import { registerHooks } from 'node:module';

const [url, suffix, ...names] = process.argv.slice(2);
const driver = url.startsWith('postgres') ? 'pg' : 'mysql2';
const chosen = import.meta.resolve(driver + suffix);
registerHooks({
  resolve: (name, context, next) =>
    name === driver ? { url: chosen, shortCircuit: true } : next(name, context),
});
const { connect } = await import('../../src/index.ts');
const { once, onceStore } = await import('../../src/once/index.ts');
const { main } = await import('../../src/cli/main.ts');

const write = process.stdout.write.bind(process.stdout);
const complaints = [];
process.stdout.write = () => true;
process.stderr.write = (text) => complaints.push(text) > 0;
// Each command adds its listeners.
for (const stream of [process.stdout, process.stderr]) stream.setMaxListeners(0);

async function command(...args: string[]): Promise<void> {
  complaints.length = 0;
  if ((await main(args)) !== 0) throw new Error(complaints.join(''));
}

const ENTRANCES = {
  async locks() {
    await using pawl = await connect(url);
    await Promise.all(['a', 'b', 'c'].map((name) => pawl.withLock(randomUUID() + name, () => {})));
  },
  async onceStore() {
    const store = onceStore(url);
    const pay = () => once(store, randomUUID(), () => 'paid', { onCrash: 'refuse' });
    await Promise.all([pay(), pay(), pay()]).finally(store.close);
  },
  'pawl migrate': () => command('migrate', '--db', url),
  'pawl engines': () => command('engines', '--db', url),
  'pawl fence report': () => command('fence', 'report', '--db', url),
  'pawl once ls': () => command('once', 'ls', '--db', url),
  'pawl ls': () => command('ls', '--db', url),
};

const results = {};
for (const name of names)
  results[name] = await ENTRANCES[name]().then(
    () => 'works',
    (error) => error.message,
  );
write(JSON.stringify(results));
