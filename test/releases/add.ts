/** `npm run release:add -- COMMIT`: makes a release the previous one, which the upgrade tests then use. Commit the result. */
import { execFileSync } from 'node:child_process';
import { appendFileSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { PostgresServer } from '../support/servers/postgres-server.ts';
import { RedisServer } from '../support/servers/redis-server.ts';
import { packCommit } from './pack-commit.ts';
import { documentedPrograms, runProgram } from './programs.ts';
import { PACKED, PREVIOUS, RELEASE_LIST, Release } from './release.ts';
import { surfaceOfRelease } from './surface.ts';

const [commit] = process.argv.slice(2);
if (commit === undefined) throw new Error('Name the commit of the release: npm run release:add -- COMMIT');
const name = execFileSync('git', ['rev-parse', '--short=7', `${commit}^{commit}`], {
  encoding: 'utf8',
}).trim();
const release = new Release(name);

rmSync(PACKED, { recursive: true, force: true });
mkdirSync(join(PACKED, 'programs'), { recursive: true });
packCommit(name, join(PACKED, 'package.tgz'));
const { version } = JSON.parse(readFileSync(join(release.folder, 'package.json'), 'utf8'));
if (name !== PREVIOUS.name) appendFileSync(RELEASE_LIST, `${name} ${version}\n`);
writeFileSync(join(PACKED, 'surface.txt'), `${(await surfaceOfRelease(release)).join('\n')}\n`);

const [postgres, redis] = [new PostgresServer(), new RedisServer()];
const engine = (await release.load('pawl/engines/memory')).memoryEngine();
const server = await (await release.load('pawl/server')).serve({ engine, port: 0 });
try {
  await Promise.all([postgres.start(), redis.start()]);
  const servers = { postgresPort: postgres.port, redisPort: redis.port, pawlUrl: server.url };
  for (const [file, text] of documentedPrograms(name)) {
    await runProgram(text, servers, release).then(
      () => writeFileSync(join(PACKED, 'programs', file), text),
      () => console.log(`Left out ${file}: it does not run alone with ${name} itself.`),
    );
  }
} finally {
  await Promise.all([postgres.stop(), redis.stop(), server.close()]);
}
console.log(`${version} is now in test/releases/previous. Empty the list in broken-programs.ts.`);
