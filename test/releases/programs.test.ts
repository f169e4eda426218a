import { spawnSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, inject, it } from 'vitest';
import { memoryEngine } from '../../src/engines/memory/index.ts';
import { serve } from '../../src/server/index.ts';
import { havePostgres } from '../support/servers/postgres-server.ts';
import { haveRedis, RedisServer } from '../support/servers/redis-server.ts';
import { BROKEN_PROGRAMS } from './broken-programs.ts';
import { changelogNames, NEW_ENTRY } from './changelog.ts';
import { runProgram } from './programs.ts';
import { PACKED, ROOT } from './release.ts';

const FOLDER = join(PACKED, 'programs');
const LIST = 'test/releases/broken-programs.ts';

describe.skipIf(!havePostgres() || !haveRedis())("the previous release's documented programs", () => {
  const redis = new RedisServer();
  let server;
  let typeErrors: string[];
  beforeAll(async () => {
    const { stdout } = spawnSync('node_modules/.bin/tsc', ['-p', 'test/releases'], {
      cwd: ROOT,
      encoding: 'utf8',
    });
    typeErrors = stdout.split('\n').filter((line) => /^\S/.test(line));
    expect(typeErrors.filter((line) => !line.includes('previous/programs/'))).toEqual([]);
    await redis.start();
    server = await serve({ engine: memoryEngine(), port: 0 });
  }, 180_000);
  afterAll(() => Promise.all([redis.stop(), server?.close()]));

  async function failureOf(name: string): Promise<string | undefined> {
    const servers = { postgresPort: inject('postgresPort'), redisPort: redis.port, pawlUrl: server.url };
    const typeError = typeErrors.find((line) => line.includes(`/${name}(`));
    return (
      typeError ??
      runProgram(readFileSync(join(FOLDER, name), 'utf8'), servers).catch(({ message }) => message)
    );
  }

  it.each(readdirSync(FOLDER))('U1: %s compiles and runs, or the changelog names its break', async (name) => {
    const [failure, cause] = [await failureOf(name), BROKEN_PROGRAMS[name]];
    if (cause === undefined) {
      const advice = `If this break is intended, write the NAME of what has changed in backticks in ${NEW_ENTRY}, and add '${name}': 'NAME' to ${LIST}`;
      expect(failure, advice).toBeUndefined();
    } else {
      expect(failure, `This program works, so remove it from ${LIST}`).toBeDefined();
      expect(changelogNames(cause), `Add \`${cause}\` to ${NEW_ENTRY}`).toBe(true);
    }
  });
});
