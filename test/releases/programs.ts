import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Redis } from 'ioredis';
import { Client } from 'pg';
import { filesAt, programsOf } from '../samples/assemble.ts';
import { saveProgram } from '../support/servers/server-tools.ts';
import { type Release, ROOT } from './release.ts';

/** The servers that a program may use. */
export interface Servers {
  readonly postgresPort: number;
  readonly redisPort: number;
  readonly pawlUrl: string;
}

const PAGE =
  /^(README|docs\/((tasks|databases|deploy|reference|internals)\/)?[\w-]+|examples\/(conditional-writes|fenced-http|several-stores))\.md$/;
const ALLOWED_IMPORT =
  /^(node:.*|pg|ioredis|kysely|pawl(\/(?!.*(etcd|zookeeper|s3|dynamodb|mysql|mongodb)$).*)?)$/;
/** Addresses that the tests set, or that the program itself listens on. */
const OWN_ADDRESS =
  /process\.env\.(REDIS_URLS?|DATABASE_URL|PAWL_SERVER)( \?\? '[^']*')?|http:\/\/(localhost|127\.0\.0\.1):\$\{/g;

/** The programs in the documentation of a commit that use Pawl and need no other server than {@link Servers}, by file name. */
export function documentedPrograms(commit: string): Map<string, string> {
  const files = filesAt(commit);
  const pages = files.list('.').filter((path) => PAGE.test(path));
  const programs = new Map();
  for (const page of pages) {
    // Without the page's tables, a program that uses them could not be stored.
    const tables = [...files.read(page).matchAll(/^```sql\n(CREATE TABLE.*?)^```/gms)].map(
      ([, text]) => text,
    );
    for (const [i, { language, text }] of programsOf(page, files).entries()) {
      const imports = [...text.matchAll(/from '([^']+)'/g)].map(([, name]) => name);
      const usesPawl = imports.some((name) => name.startsWith('pawl'));
      const hasOtherAddress = /:\/\/|process\.env|new Redis\(\)/.test(text.replace(OWN_ADDRESS, ''));
      if (!usesPawl || hasOtherAddress || !imports.every((name) => ALLOWED_IMPORT.test(name))) continue;
      const name = page
        .replace(/^docs\/|\.md$/g, '')
        .replace('/', '-')
        .toLowerCase();
      programs.set(`${name}-${i + 1}.${language === 'js' ? 'js' : 'ts'}`, withTables(text, tables));
    }
  }
  return programs;
}

/** Makes a program create the tables of its page first. */
function withTables(program: string, tables: readonly string[]): string {
  if (tables.length === 0 || !program.includes('DATABASE_URL')) return program;
  return `{
  const client = new (await import('pg')).default.Client(process.env.DATABASE_URL);
  await client.connect();
  await client.query(${JSON.stringify(tables.join(''))});
  await client.end();
}
${program}`;
}

/**
 * Runs a program in an empty folder, with empty databases. Rejects if it fails.
 *
 * @param release what `import 'pawl'` gives. Default: today's sources.
 */
export async function runProgram(text: string, servers: Servers, release?: Release): Promise<void> {
  // A module inside a package can import that package by its name.
  const cwd = mkdtempSync(join(release?.folder ?? join(ROOT, 'test'), '.snippets-'));
  try {
    const database = `program_${cwd.slice(-6).toLowerCase()}`;
    if (/'pg'|DATABASE_URL/.test(text)) await createDatabase(servers.postgresPort, database);
    const redisUrl = `redis://127.0.0.1:${servers.redisPort}`;
    if (text.includes('REDIS_URL')) await emptyRedis(redisUrl);
    const env = {
      PATH: process.env.PATH,
      NODE_COMPILE_CACHE: process.env.NODE_COMPILE_CACHE,
      ...{ PGHOST: '127.0.0.1', PGPORT: `${servers.postgresPort}`, PGUSER: 'postgres', PGDATABASE: database },
      DATABASE_URL: `postgres://postgres@127.0.0.1:${servers.postgresPort}/${database}`,
      ...{ REDIS_URL: redisUrl, REDIS_URLS: redisUrl, PAWL_SERVER: servers.pawlUrl },
    };
    saveProgram(join(cwd, 'program.js'), text);
    const flags = release === undefined ? ['--conditions=pawl-source'] : [];
    await promisify(execFile)(process.execPath, [...flags, 'program.js'], { cwd, env, timeout: 50_000 });
  } finally {
    rmSync(cwd, { recursive: true, force: true });
  }
}

export async function createDatabase(port: number, name: string): Promise<void> {
  const admin = new Client({ host: '127.0.0.1', port, user: 'postgres', database: 'postgres' });
  await admin.connect();
  await admin.query(`CREATE DATABASE ${name}`).finally(() => admin.end());
}

async function emptyRedis(url: string): Promise<void> {
  const redis = new Redis(url);
  await redis.flushall().finally(() => redis.disconnect());
}
