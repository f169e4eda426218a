import { readFileSync, writeFileSync } from 'node:fs';
import { request } from 'node:http';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { connect } from '../../src/index.ts';
import { ROOT } from '../releases/release.ts';
import { programsOf } from '../samples/assemble.ts';
import { havePostgres } from '../support/servers/postgres-server.ts';
import { haveRedis, RedisServer } from '../support/servers/redis-server.ts';
import { Application } from './application.ts';

const PROGRAMS = ['hook.ts', 'tus.ts', 'hocuspocus.ts'];

describe.skipIf(!haveRedis() || !havePostgres())('the programs of examples/other-libraries.md', () => {
  const app = new Application('test/examples/libraries');
  const redis = new RedisServer();
  let env: { REDIS_URL: string };

  beforeAll(async () => {
    await redis.start();
    env = { REDIS_URL: `redis://127.0.0.1:${redis.port}` };
    const programs = programsOf('examples/other-libraries.md').map(({ text }) => text);
    expect(programs).toHaveLength(PROGRAMS.length);
    for (const [index, name] of PROGRAMS.entries()) writeFileSync(join(app.folder, name), programs[index]);
    const [, schema] = /^```sql\n(.*?)^```/ms.exec(
      readFileSync(join(ROOT, 'examples/other-libraries.md'), 'utf8'),
    );
    writeFileSync(join(app.folder, 'schema.sql'), schema);
  });
  afterAll(() => redis.stop());

  async function client(address: string) {
    const pawl = await connect(address);
    onTestFinished(() => pawl.close());
    const waitersOf = async (name: string) => (await pawl.inspect(name)).waiting;
    return { pawl, waitersOf };
  }

  it('type-check against the libraries', async () => {
    const options = '--module nodenext --strict --skipLibCheck --noEmit --types node';
    expect((await app.run(`${ROOT}/node_modules/.bin/tsc ${options} ${PROGRAMS.join(' ')}`)).stdout).toBe('');
  });

  it('S2: a lock hook lets one process at a time read a session, and the next after a kill', async () => {
    const { waitersOf } = await client(env.REDIS_URL);
    const first = app.spawn(env, 'node restore.js');
    await first.says('reading the session');
    const second = app.spawn(env, 'node restore.js');
    await expect.poll(() => waitersOf('@atproto-oauth-client-did:plc:aaaaaaaaaaaaaaaaaaaaaaaa')).toBe(1);
    expect(second.output).not.toContain('reading the session');
    await first.kill();
    await second.says('reading the session');
  });

  it('F1: tus aborts a request that hangs on one instance, and resumes the upload on another (examples/other-libraries.md)', async () => {
    const [one, other] = await Promise.all([1, 2].map(() => app.start(env, 'node tus.ts')));
    const tus = { 'tus-resumable': '1.0.0' };
    const patch = (offset: number) => ({
      method: 'PATCH',
      headers: { ...tus, 'content-type': 'application/offset+octet-stream', 'upload-offset': `${offset}` },
    });
    const created = await fetch(`${one.url}/files`, {
      method: 'POST',
      headers: { ...tus, 'upload-length': '11' },
    });
    const id = created.headers.get('location').split('/').at(-1);

    const hanging = request(`${one.url}/files/${id}`, patch(0));
    const ended = new Promise((resolve) => hanging.on('response', resolve).on('error', resolve));
    onTestFinished(() => void hanging.destroy());
    hanging.write('hello ');
    await expect.poll(() => app.read(`uploads/${id}`)).toBe('hello ');

    const state = await fetch(`${other.url}/files/${id}`, { method: 'HEAD', headers: tus });
    expect(state.headers.get('upload-offset')).toBe('6');
    await ended;
    expect((await fetch(`${other.url}/files/${id}`, { ...patch(6), body: 'world' })).status).toBe(204);
    expect(app.read(`uploads/${id}`)).toBe('hello world');

    const invalid = `${other.url}/files/${'x'.repeat(512)}`;
    expect((await fetch(invalid, { method: 'HEAD', headers: tus })).status).toBe(404);
  });

  it('S2: Hocuspocus keeps the edits of two instances that store a document concurrently (examples/other-libraries.md)', async () => {
    const { url } = await app.database();
    const { pawl, waitersOf } = await client(url);
    const start = () => app.start({ DATABASE_URL: url }, 'node hocuspocus.ts');
    const edit = (replica, key = '') =>
      app.spawn({}, `node edit.js ${replica.url.replace('http', 'ws')} ${key}`);
    const [one, other, later] = await Promise.all([start(), start(), start()]);

    await pawl.withLock('document:notes', async () => {
      edit(one, 'a');
      edit(other, 'b');
      await expect.poll(() => waitersOf('document:notes')).toBe(2);
    });
    // The queue is FIFO, so both instances have stored the document by the time this gets the lock.
    await pawl.withLock('document:notes', () => {});
    await edit(later).says('keys: [a,b]');

    // This name is too long for a lock, so the document could be edited but never stored.
    await edit(later, `c ${'x'.repeat(512)}`).says('rejected');
  });
});
