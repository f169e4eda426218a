import { execFileSync } from 'node:child_process';
import {
  chmodSync,
  chownSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { fileFence } from '../../../src/fences/files/index.ts';

let folder: string;
let path: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'pawl-file-names-'));
  path = join(folder, 'app.conf');
});
afterEach(() => rmSync(folder, { recursive: true, force: true }));

const stale = expect.objectContaining({ code: 'PAWL_STALE_TOKEN' });

describe('fileFence', () => {
  it('S7: keeps its token when the file and its state file are both renamed (docs/reference/fences-by-hand.md)', async () => {
    await fileFence(path).write(5n, 'content');
    const renamed = join(folder, 'other.conf');
    renameSync(path, renamed);
    renameSync(`${path}.pawl-fence`, `${renamed}.pawl-fence`);
    const fence = fileFence(renamed);
    expect(await fence.highest()).toBe(5n);
    await expect(fence.raise(4n)).rejects.toThrow(stale);
    await expect(fence.write(4n, 'late')).rejects.toThrow(stale);
    await expect(fileFence(renamed, { maxJump: 2n }).raise(8n)).rejects.toMatchObject({ highest: 5n });
    await fence.write(5n, 'current');
    await fence.write(6n, 'next');
    // Give the fence's file its first name again.
    renameSync(`${renamed}.pawl-fence`, `${path}.pawl-fence`);
    await expect(fileFence(path).write(5n, 'late')).rejects.toThrow(stale);
    expect(readFileSync(renamed, 'utf8')).toBe('next');
  });

  it.each([
    ['absolute', () => path],
    ['relative', () => 'app.conf'],
    ['of a link', () => 'again'],
  ])(
    "S7, S8: shares one token between a file that doesn't exist yet and a symlink to it (%s)",
    async (_what, target) => {
      const link = join(folder, 'link');
      symlinkSync('app.conf', join(folder, 'again'));
      symlinkSync(target(), link);
      await fileFence(link).raise(5n);
      await expect(fileFence(path).write(4n, 'late')).rejects.toThrow(stale);
      await fileFence(link).write(5n, 'content');
      expect(readFileSync(path, 'utf8')).toBe('content');
      expect(existsSync(`${link}.pawl-fence`)).toBe(false);
    },
  );

  it('fails with ELOOP on a symlink loop', async () => {
    symlinkSync('b', join(folder, 'a'));
    symlinkSync('a', join(folder, 'b'));
    await expect(fileFence(join(folder, 'a')).raise(1n)).rejects.toMatchObject({ code: 'ELOOP' });
  });

  it('keeps the temporary file as private as the target while writing', async () => {
    writeFileSync(path, 'secret', { mode: 0o600 });
    const modes: number[] = [];
    async function* data() {
      for (const part of ['new ', 'secret']) {
        yield part;
        const name = readdirSync(folder).find((each) => each.endsWith('.pawl-new')) ?? '';
        modes.push(statSync(join(folder, name)).mode & 0o777);
      }
    }
    await fileFence(path).write(1n, data());
    expect(modes).toEqual([0o600, 0o600]);
    expect(readFileSync(path, 'utf8')).toBe('new secret');
  });

  it.skipIf(process.getuid?.() !== 0)(
    "keeps the file's owner when root writes it, so that the owner can still write",
    async () => {
      const [uid, gid] = [65_534, 65_533];
      chownSync(folder, uid, gid);
      writeFileSync(path, 'old');
      chownSync(path, uid, gid);
      chmodSync(path, 0o2640);
      await fileFence(path).write(5n, 'by root');
      expect(statSync(path)).toMatchObject({ uid, gid, mode: 0o102640 });
      // The child only becomes that user after its imports, because the checkout may be in a folder that only root can enter.
      const owner = (token: bigint) =>
        execFileSync(
          process.execPath,
          [
            '--conditions=pawl-source',
            '--input-type=module',
            '--eval',
            `import { fileFence } from 'pawl/fences/files';
             process.setgroups([]);
             process.setgid(${gid});
             process.setuid(${uid});
             await fileFence(process.argv[1]).write(${token}n, 'by its owner').catch((error) => console.log(error.code));`,
            path,
          ],
          { cwd: import.meta.dirname, encoding: 'utf8' },
        );
      expect(owner(4n)).toBe('PAWL_STALE_TOKEN\n');
      expect(owner(6n)).toBe('');
      expect(readFileSync(path, 'utf8')).toBe('by its owner');
      await expect(fileFence(path).write(5n, 'late')).rejects.toThrow(stale);
    },
  );

  it.each([undefined, null, 5, true, {}])('rejects %j as content', async (data) => {
    await expect(fileFence(path).write(1n, data as never)).rejects.toMatchObject({
      code: 'PAWL_FENCE_USAGE',
      message: expect.stringContaining('a string, bytes, or a stream'),
    });
    expect(readdirSync(folder)).toEqual(['app.conf.pawl-fence']);
  });
});
