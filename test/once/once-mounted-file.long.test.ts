import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { describe, expect, it } from 'vitest';
import { Bench } from '../cli/cli.ts';
import { haveMountNamespaces, inContainer } from '../support/mount-namespace.ts';
import { quoted } from '../support/shell.ts';

const bench = new Bench();
const PROGRAM = `
  import { DatabaseSync } from 'node:sqlite';
  import { once, sqliteOnceStore } from 'pawl/fences/once';
  const db = new DatabaseSync(process.argv[1]);
  db.exec('PRAGMA journal_mode = ' + process.argv[2]);
  const pay = async () => once(sqliteOnceStore(db), 'k', () => 'paid', { onCrash: 'refuse' });
  console.log(await pay().catch(({ code }) => code));`;

function newFile(folder: string): string {
  mkdirSync(bench.path(folder));
  writeFileSync(bench.path(`${folder}/data.db`), '');
  return bench.path(`${folder}/data.db`);
}

describe.skipIf(!haveMountNamespaces())('sqliteOnceStore in a container', () => {
  it.each([
    ['file', 'wal', 'PAWL_STORE_UNUSABLE'],
    ['file', 'delete', 'paid'],
    ['directory', 'wal', 'paid'],
  ])(
    'O2: with a mounted %s and the journal mode %s, a payment ends with %s',
    async (mounted, mode, outcome) => {
      const [host, inside] = [newFile('host'), newFile('container')];
      const volumes = mounted === 'file' ? { [host]: inside } : { [dirname(host)]: dirname(inside) };
      const node = `${process.execPath} --conditions=pawl-source --input-type=module -e ${quoted(PROGRAM)}`;
      const { stdout } = await bench.shell(inContainer(volumes, `${node} ${inside} ${mode}`)).ended;
      expect(stdout.trim()).toBe(outcome);
    },
  );
});
