import { expect, onTestFinished } from 'vitest';
import { PostgresDatabase } from '../support/servers/postgres-database.ts';
import { RedisServer } from '../support/servers/redis-server.ts';
import { freePort } from '../support/servers/server-tools.ts';
import { type Application, listens, type Replica } from './application.ts';

/**
 * Installs Pawl from a tarball or from npm. A plain `npm install pawl` wouldn't work in a copy of an example, because npm would
 * keep the `file:../..` of its package.json.
 */
const INSTALL_PAWL = /^npm install (\/path\/to\/pawl-\*\.tgz|pawl@\S+)$/;

interface Promised {
  /** What an instance prints once the next commands may run. An instance with a port must also be listening. */
  readonly readyAt?: string;
  /** What those commands print. */
  readonly prints: readonly RegExp[];
  /** What an instance logs in response to those commands. */
  readonly logs?: string;
}

/** Runs the commands under "Run it" in the README of an example, with servers and ports of the test's own. */
export async function followReadme(
  app: Application,
  { readyAt = '', prints, logs = '' }: Promised,
): Promise<void> {
  const [, section] = /^## Run it\n(.*?)^## /ms.exec(app.read('README.md'));
  const [start, ...uses] = [...(await withOwnServers(section)).matchAll(/^```sh\n(.*?)\n```/gms)].map(
    ([, text]) => text,
  );
  const lines = start.split('\n');

  // The application has already installed the packed package and built its copy, so these lines are only checked.
  expect(lines.shift()).toMatch(INSTALL_PAWL);
  if ('build' in JSON.parse(app.read('package.json')).scripts) expect(lines.shift()).toBe('npm run build');

  let variables = '';
  const replicas: Replica[] = [];
  const ports: number[] = [];
  for (const line of lines) {
    if (line.startsWith('export ')) variables += `${line}\n`;
    else if (line.endsWith(' &')) replicas.push(app.spawn({}, variables + line.slice(0, -2)));
    else await app.run(variables + line);
    ports.push(...(line.match(/(?<=^PORT=)\d+/g) ?? []).map(Number));
  }
  const output = () => replicas.map((replica) => replica.output).join('');
  for (const port of ports) await expect.poll(() => listens(port), { timeout: 60_000 }).toBe(true);
  await expect.poll(output, { timeout: 60_000 }).toContain(readyAt);

  const { stdout } = await app.run(`set -e\n${variables}${uses.join('\n')}\nwait`);
  for (const pattern of prints) expect(stdout, output()).toMatch(pattern);
  await expect.poll(output).toContain(logs);
}

async function withOwnServers(text: string): Promise<string> {
  const own = new Map<string, string>();
  for (const port of text.match(/(?<=^PORT=)\d+/gm) ?? []) own.set(port, `${await freePort()}`);
  if (text.includes('REDIS_URL')) {
    const redis = new RedisServer();
    onTestFinished(() => redis.stop());
    await redis.start();
    own.set('REDIS_URL', `redis://127.0.0.1:${redis.port}`);
  }
  if (text.includes('DATABASE_URL')) {
    const database = new PostgresDatabase();
    await database.create();
    own.set('DATABASE_URL', database.url);
  }
  return text.replace(/\b(REDIS_URL|DATABASE_URL)=\S+|(?<=PORT=|127\.0\.0\.1:)\d+/g, (found, variable) => {
    // A README must not lead the test to a server that it has not started.
    expect([...own.keys()]).toContain(variable ?? found);
    return variable ? `${variable}='${own.get(variable)}'` : own.get(found);
  });
}
