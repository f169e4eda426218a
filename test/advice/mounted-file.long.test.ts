import { chownSync, mkdirSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { describe, expect, it } from 'vitest';
import { Bench, PAWL } from '../cli/cli.ts';
import { haveMountNamespaces, inContainer } from '../support/mount-namespace.ts';
import { works } from '../support/servers/server-tools.ts';
import { quoted } from '../support/shell.ts';

const bench = new Bench();
const [LAST_NIGHT, TONIGHT] = ['2025-03-03T03:00Z', '2025-03-04T03:00Z'];
const AS_NOBODY = 'setpriv --reuid=65534 --regid=65534 --clear-groups';
const canChangeUser = works('sh', ['-c', `${AS_NOBODY} ${process.execPath} --check ${PAWL}`]);

/** A service that evaluates each line of its input, prints the result, and shuts down at the end of the input. */
const SERVICE = `
  import { createInterface } from 'node:readline';
  import { DatabaseSync } from 'node:sqlite';
  import { connect } from 'pawl';
  import { once, sqliteOnceStore } from 'pawl/fences/once';
  import { openEngine } from '${new URL('../../src/engines/sqlite/engine.ts', import.meta.url)}';

  const { PAWL_DB: path, UNCHECKED } = process.env;
  let db;
  const data = () => (db ??= new DatabaseSync(process.env.DATA));
  const pawl = await connect(UNCHECKED ? await openEngine({ path }) : path);
  const take = async () => (await pawl.tryAcquire('invoice', { ttlMs: 600_000 })) !== null;
  const job = async (tick) => (await pawl.oncePer('report', tick, () => {})).ran;
  const write = () => pawl.transaction('invoice', data(), () => true);
  async function charge() {
    let hasRun = false;
    // A store can't check the mount of a file whose path it doesn't learn.
    const prepare = data().prepare.bind(db);
    if (UNCHECKED) db.prepare = (text) => prepare(text.replace('SELECT file FROM', "SELECT '' FROM"));
    await once(sqliteOnceStore(db), 'charge', () => (hasRun = true), { onCrash: 'refuse' });
    return hasRun;
  }
  for await (const line of createInterface(process.stdin)) console.log(await eval(line));
  await pawl.close();
  db?.close();`;

let containers = 0;

/** Creates a directory on the host with an empty `locks.db`, as a user does before mounting that file. */
function newVolume(name: string): string {
  mkdirSync(bench.path(name));
  writeFileSync(bench.path(`${name}/locks.db`), '');
  return bench.path(`${name}/locks.db`);
}

/**
 * Starts the service in a new container, whose own files no other container sees.
 *
 * @param locks the lock file on the host
 * @param options `data`: a file on the host for the service's data, whose directory is mounted. By default, it shares the lock file.
 *   `unchecked`: set this to skip the check of the mount, as earlier releases did.
 */
function startContainer(
  mounted: 'file' | 'directory',
  locks: string,
  { data = '', asUser = '', unchecked = '' } = {},
) {
  const inside = newVolume(`container-${++containers}`);
  const volumes = mounted === 'file' ? { [locks]: inside } : { [dirname(locks)]: dirname(inside) };
  const dataInside = data ? newVolume(`container-${containers}-data`) : inside;
  if (data) volumes[dirname(data)] = dirname(dataInside);
  const node = `${process.execPath} --conditions=pawl-source --input-type=module -e ${quoted(SERVICE)}`;
  const service = bench.shell(
    inContainer(volumes, `${asUser} env PAWL_DB=${inside} DATA=${dataInside} UNCHECKED=${unchecked} ${node}`),
  );
  return {
    async ask(call: string): Promise<boolean> {
      service.stdout = '';
      service.child.stdin.on('error', () => {}).write(`${call}\n`);
      await service.prints('\n');
      return JSON.parse(service.stdout);
    },
    /** @returns the container's log */
    async end(how: 'stopped' | 'killed' = 'stopped'): Promise<string> {
      if (how === 'killed') service.child.kill('SIGKILL');
      else service.child.stdin.end();
      return (await service.ended).stderr;
    },
  };
}

const job = (tick: string) => `job(new Date('${tick}'))`;

describe.skipIf(!haveMountNamespaces())('containers with their locks in SQLite', () => {
  it('S2: are rejected if they only mount the file', async () => {
    expect(await startContainer('file', newVolume('host')).end()).toContain('mounted without its directory');
  });

  describe('that mount the directory (docs/databases/sqlite.md)', () => {
    it('S2: have one holder of a lock', async () => {
      const locks = newVolume('host');
      expect(await startContainer('directory', locks).ask('take()')).toBe(true);
      expect(await startContainer('directory', locks).ask('take()')).toBe(false);
    });

    it('J1: remember a tick in a new container', async () => {
      const locks = newVolume('host');
      const old = startContainer('directory', locks);
      expect(await old.ask(job(LAST_NIGHT))).toBe(true);
      await old.end('killed');
      expect(await startContainer('directory', locks).ask(job(LAST_NIGHT))).toBe(false);
    });
  });

  describe('that have mounted only the file so far (CHANGELOG.md)', () => {
    /** Makes these calls in a container that mounts only the file. @returns that file, and a new one in an empty directory */
    async function runOldContainer(how: 'stopped' | 'killed', ...calls: string[]) {
      const oldFile = newVolume('old');
      const old = startContainer('file', oldFile, { unchecked: 'yes' });
      for (const call of calls) expect(await old.ask(call)).toBe(true);
      await old.end(how);
      mkdirSync(bench.path('new'));
      return { oldFile, newFile: bench.path('new/locks.db') };
    }

    async function skipJob(file: string, tick: string, asUser = '') {
      const command = `${asUser} $PAWL skip-job report --db ${file} --create --through ${tick}`;
      expect(await bench.shell(command).ended).toMatchObject({ code: 0 });
    }

    it.each(['stopped', 'killed'])(
      'J1: skip the last tick and run the next one once, if the old container was %s',
      async (how) => {
        const { newFile } = await runOldContainer(how, job(LAST_NIGHT));
        await skipJob(newFile, LAST_NIGHT);
        const pair = [startContainer('directory', newFile), startContainer('directory', newFile)];
        const runs = async (tick) => (await Promise.all(pair.map(({ ask }) => ask(job(tick))))).sort();
        expect(await runs(LAST_NIGHT)).toEqual([false, false]);
        expect(await runs(TONIGHT)).toEqual([false, true]);
        for (const each of pair) expect(await each.end()).not.toContain('PAWL_');
      },
    );

    it('J1: keep their ticks in the old file, if they were stopped cleanly', async () => {
      const { oldFile } = await runOldContainer('stopped', job(LAST_NIGHT));
      expect(await startContainer('directory', oldFile).ask(job(LAST_NIGHT))).toBe(false);
    });

    it('J1: skip the last tick of a job with everyMs', async () => {
      const [daily, ranAt] = ['job({ everyMs: 86_400_000 })', new Date().toISOString()];
      const { newFile } = await runOldContainer('killed', daily);
      await skipJob(newFile, ranAt);
      expect(await startContainer('directory', newFile).ask(daily)).toBe(false);
    });

    it.each([
      ['start a new file without pawl skip-job', 'newFile'],
      ["keep the outdated file, and mount that file's directory", 'oldFile'],
    ])('repeat the last tick if they %s', async (_, file) => {
      const files = await runOldContainer('killed', job(LAST_NIGHT));
      expect(await startContainer('directory', files[file]).ask(job(LAST_NIGHT))).toBe(true);
    });

    it.each([
      ["O3, S7: don't charge again, and pass the fence, if they keep the old file for their data", true],
      ['charge again if they give up an old file that has the records of once', false],
    ])('%s', async (_, keepsFile) => {
      const { oldFile, newFile } = await runOldContainer('stopped', 'charge()', 'write()');
      const { ask } = startContainer('directory', newFile, { data: keepsFile ? oldFile : newVolume('data') });
      expect([await ask('charge()'), await ask('write()')]).toEqual([!keepsFile, true]);
    });

    it.skipIf(!canChangeUser)(
      "can only open the new file if pawl skip-job ran as the containers' user",
      async () => {
        chownSync(bench.folder, 65534, 65534);
        async function restartAfterSkip(name: string, asUser: string) {
          const file = bench.path(`${name}/locks.db`);
          mkdirSync(dirname(file));
          chownSync(dirname(file), 65534, 65534);
          await skipJob(file, LAST_NIGHT, asUser);
          return startContainer('directory', file, { asUser: AS_NOBODY }).ask(job(LAST_NIGHT));
        }
        expect(await restartAfterSkip('right', AS_NOBODY)).toBe(false);
        await expect(restartAfterSkip('wrong', '')).rejects.toThrow('may not read and write the file');
      },
    );
  });
});
