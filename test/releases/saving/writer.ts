/** Follows one recipe and prints its facts. It then kills itself, so that its locks stay held. */
import { join } from 'node:path';
import { Release } from '../release.ts';
import { RECIPES } from './recipes.ts';

const { packages, recipe, layout, store } = JSON.parse(process.argv[2]);
const releaseOf = (name: string) => new Release(name, join(packages, `${name}.tgz`));
const facts = (await RECIPES[recipe].write(releaseOf(layout), store, releaseOf)) ?? {};
const text = JSON.stringify(facts, (_, value) => (typeof value === 'bigint' ? `${value}` : value));
process.stdout.write(text, () => process.kill(process.pid, 'SIGKILL'));
