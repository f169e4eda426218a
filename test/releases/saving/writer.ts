/** Follows one recipe and prints its facts. It then kills itself, so that its locks stay held. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { COMMITS, type Layout } from '../layouts.ts';
import { packCommit } from '../pack-commit.ts';
import { Release } from '../release.ts';
import { RECIPES } from './recipes.ts';

const { packages, recipe, layout, store } = JSON.parse(process.argv[2]);

/** Builds a release when a recipe first needs it. */
function releaseOf(name: Layout): Release {
  const archive = join(packages, `${name}.tgz`);
  if (!existsSync(archive)) packCommit(COMMITS[name], archive);
  return new Release(name, archive);
}

const facts = (await RECIPES[recipe].write(releaseOf(layout), store, releaseOf)) ?? {};
const text = JSON.stringify(facts, (_, value) => (typeof value === 'bigint' ? `${value}` : value));
process.stdout.write(text, () => process.kill(process.pid, 'SIGKILL'));
