/** `npm run release:add -- COMMIT`: makes the fixtures of a release, which the upgrade tests then use. Commit them. */
import { execFileSync } from 'node:child_process';
import { appendFileSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { PostgresServer } from '../support/servers/postgres-server.ts';
import { RedisServer } from '../support/servers/redis-server.ts';
import { packCommit } from './pack-commit.ts';
import { documentedPrograms, runProgram } from './programs.ts';
import { RELEASES, Release, ROOT } from './release.ts';
import { fill, SAVED_KINDS, save } from './stored.ts';
import { kindsOf } from './stores.ts';
import { surfaceOfRelease } from './surface.ts';
import { startStore } from './test-stores.ts';

const [commit] = process.argv.slice(2);
if (commit === undefined) throw new Error('Name the commit of the release: npm run release:add -- COMMIT');
const name = execFileSync('git', ['rev-parse', '--short=7', `${commit}^{commit}`], {
  encoding: 'utf8',
}).trim();
const release = new Release(name);

rmSync(release.fixtures, { recursive: true, force: true });
mkdirSync(join(release.fixtures, 'programs'), { recursive: true });
packCommit(name, join(release.fixtures, 'package.tgz'));
const { version } = JSON.parse(readFileSync(join(release.folder, 'package.json'), 'utf8'));
if (!RELEASES.some((each) => each.name === name))
  appendFileSync(join(ROOT, 'test/releases/releases.txt'), `${name} ${version}\n`);
writeFileSync(join(release.fixtures, 'surface.txt'), `${(await surfaceOfRelease(release)).join('\n')}\n`);

for (const kind of kindsOf(release, SAVED_KINDS)) {
  await using store = await startStore(kind);
  // A restored store may count a session's TTL anew, and a test waits for its end.
  await save(release, store, await fill(release, store, 5000));
}

const [postgres, redis] = [new PostgresServer(), new RedisServer()];
const engine = (await release.load('pawl/engines/memory')).memoryEngine();
const server = await (await release.load('pawl/server')).serve({ engine, port: 0 });
try {
  await Promise.all([postgres.start(), redis.start()]);
  const servers = { postgresPort: postgres.port, redisPort: redis.port, pawlUrl: server.url };
  for (const [file, text] of documentedPrograms(name)) {
    await runProgram(text, servers, release).then(
      () => writeFileSync(join(release.fixtures, 'programs', file), text),
      () => console.log(`Left out ${file}: it does not run alone with ${name} itself.`),
    );
  }
} finally {
  await Promise.all([postgres.stop(), redis.stop(), server.close()]);
}
console.log(`The fixtures are in test/releases/${name}.`);
