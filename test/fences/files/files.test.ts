import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import * as fc from 'fast-check';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { Bearer } from '../../../src/fences/bearer.ts';
import { fileFence } from '../../../src/fences/files/index.ts';
import { PREVIOUS } from '../../releases/release.ts';
import { fencedValue } from '../fenced-value.ts';

let folder: string;
let path: string;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'pawl-file-fence-'));
  path = join(folder, 'app.conf');
});
afterEach(() => {
  rmSync(folder, { recursive: true, force: true });
});

const stale = expect.objectContaining({ code: 'PAWL_STALE_TOKEN' });
const usage = expect.objectContaining({ code: 'PAWL_FENCE_USAGE' });
const content = () => readFileSync(path, 'utf8');

describe('fileFence', () => {
  let made = 0;
  fencedValue(async () => {
    made += 1;
    const file = join(folder, `value-${made}`);
    const fence = fileFence(file);
    return {
      raise: (bearer) => fence.raise(bearer),
      write: (bearer, value) => fence.write(bearer, `${value}`),
      read: async () => (existsSync(file) ? Number(readFileSync(file, 'utf8')) : 0),
    };
  });

  it('S7: rejects a lower token, accepts an equal or higher one, and leaves no temporary files', async () => {
    const fence = fileFence(path);
    expect(await fence.highest()).toBeUndefined();
    expect(readdirSync(folder)).toEqual([]);
    await fence.write(2n, 'two');
    await expect(fence.write(1n, 'one')).rejects.toThrow(stale);
    expect(content()).toBe('two');
    await fence.write({ token: 2n }, 'two again');
    await fence.write(3n, Buffer.from('three'));
    await expect(fence.write(2n, 'two')).rejects.toMatchObject({
      resource: 'app.conf',
      token: 2n,
      highest: 3n,
    });
    expect(content()).toBe('three');
    expect(await fence.highest()).toBe(3n);
    expect(readdirSync(folder).sort()).toEqual(['app.conf', 'app.conf.pawl-fence']);
  });

  it.each([
    ['no token', undefined, 'PAWL_MISSING_TOKEN'],
    ['null', null, 'PAWL_MISSING_TOKEN'],
    ['a number', 3, 'PAWL_INVALID_TOKEN'],
    ['a text', '3', 'PAWL_INVALID_TOKEN'],
    ['zero', 0n, 'PAWL_INVALID_TOKEN'],
  ])('S7: writes nothing and throws when it gets %s as the token', async (_what, bearer, code) => {
    const fence = fileFence(path);
    await expect(fence.write(bearer as Bearer, 'x')).rejects.toMatchObject({ code });
    await expect(fence.raise(bearer as Bearer)).rejects.toMatchObject({ code });
    expect(readdirSync(folder)).toEqual([]);
  });

  it("S8: rejects the previous holder's write after the next holder has called raise", async () => {
    writeFileSync(path, '100');
    const [late, current] = [fileFence(path), fileFence(path)];
    await late.raise(1n);
    const seen = Number(content());
    await current.raise(2n);
    const balance = Number(content());
    await expect(late.write(1n, `${seen + 1}`)).rejects.toThrow(stale);
    await current.write(2n, `${balance + 10}`);
    expect(content()).toBe('110');
  });

  it('S7: rejects a write whose token becomes stale while its data is still streaming', async () => {
    const fence = fileFence(path);
    await fence.write(1n, 'old');
    async function* slow() {
      yield 'first part, ';
      await fence.raise(2n);
      yield 'second part';
    }
    await expect(fence.write(1n, slow())).rejects.toThrow(stale);
    expect(content()).toBe('old');
    expect(readdirSync(folder)).toHaveLength(2);
  });

  it('S7: writes nothing if the state file is deleted during a write', async () => {
    const fence = fileFence(path);
    await fence.write(1n, 'old');
    async function* slow() {
      yield 'new';
      rmSync(`${path}.pawl-fence`);
    }
    await expect(fence.write(1n, slow())).rejects.toThrow(usage);
    expect(content()).toBe('old');
  });

  it('keeps the old content if the data stream throws', async () => {
    const fence = fileFence(path);
    await fence.write(1n, 'old');
    async function* broken() {
      yield 'half';
      throw new Error('the source broke');
    }
    await expect(fence.write(2n, broken())).rejects.toThrow('the source broke');
    expect(content()).toBe('old');
    expect(readdirSync(folder)).toHaveLength(2);
    expect(await fence.highest()).toBe(2n);
  });

  it('keeps permissions, and follows a link to the file and its fence', async () => {
    writeFileSync(path, 'secret');
    chmodSync(path, 0o640);
    const link = join(folder, 'link');
    symlinkSync(path, link);
    await fileFence(link).write(5n, 'new secret');
    expect(content()).toBe('new secret');
    expect(statSync(path).mode & 0o777).toBe(0o640);
    await expect(fileFence(path).raise(4n)).rejects.toThrow(stale);
    expect(existsSync(`${link}.pawl-fence`)).toBe(false);
  });

  it('rejects a folder, an invalid path and an invalid busyMs', async () => {
    mkdirSync(path);
    await expect(fileFence(path).write(1n, 'x')).rejects.toThrow(usage);
    await expect(fileFence(join(folder, 'none', 'x')).write(1n, 'x')).rejects.toMatchObject({
      code: 'ENOENT',
    });
    for (const wrong of ['', 5, undefined, 'a\0b']) expect(() => fileFence(wrong as string)).toThrow(usage);
    for (const busyMs of [-1, 1.5, Number.NaN]) expect(() => fileFence(path, { busyMs })).toThrow(usage);
  });

  it.skipIf(!existsSync('/proc/self/fd'))(
    'leaks no file descriptor after successful or failed writes',
    async () => {
      async function* broken() {
        yield 'half';
        throw new Error('the source broke');
      }
      const fence = fileFence(path);
      await fence.write(1n, 'old');
      await expect(fence.write(1n, broken())).rejects.toThrow('the source broke');
      await expect(fence.write(0n, 'late')).rejects.toThrow();
      const open = readdirSync('/proc/self/fd').map((fd) => {
        try {
          return readlinkSync(`/proc/self/fd/${fd}`);
        } catch {
          return 'closed since';
        }
      });
      expect(open.filter((each) => each.startsWith(folder))).toEqual([]);
    },
  );

  it.each([
    [
      'is something else',
      () => 'some notes that are long enough to be more than the head of a database'.repeat(20),
    ],
    ['is damaged', (state: Buffer) => state.fill(0xff, 100)],
  ])('S7: writes nothing, and explains why, if the state file %s', async (_what, spoil) => {
    const fence = fileFence(path);
    await fence.write(1n, 'old');
    const state = `${path}.pawl-fence`;
    writeFileSync(state, spoil(readFileSync(state)));
    for (const attempt of [() => fence.write(2n, 'new'), () => fence.raise(2n), () => fence.highest()]) {
      await expect(attempt()).rejects.toMatchObject({
        code: 'PAWL_FENCE_USAGE',
        message: expect.stringContaining('is damaged, or not the state of a fence'),
      });
    }
    expect(content()).toBe('old');
  });

  it('throws PAWL_FENCE_BUSY and writes nothing while another writer has locked the state file', async () => {
    const fence = fileFence(path, { busyMs: 0 });
    await fence.write(1n, 'old');
    const other = new DatabaseSync(`${path}.pawl-fence`);
    other.exec('BEGIN IMMEDIATE');
    await expect(fence.write(1n, 'new')).rejects.toMatchObject({ code: 'PAWL_FENCE_BUSY', retryable: true });
    other.close();
    expect(content()).toBe('old');
    await fence.write(1n, 'new');
    expect(content()).toBe('new');
  });
});

describe('fileFence with random concurrent writers', () => {
  it("S7, S8: never applies a lower token's write after a higher one's", async () => {
    const step = fc.record({
      token: fc.integer({ min: 1, max: 5 }),
      act: fc.constantFrom('raise' as const, 'write' as const, 'slow write' as const),
    });
    let made = 0;
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 8 }), async (steps) => {
        made += 1;
        const own = join(folder, `${made}`);
        const landed: number[] = [];
        // All writes run at once, so their order is unknown. Each write stores its own token in the file.
        await Promise.allSettled(
          steps.map(async ({ token, act }) => {
            const fence = fileFence(own);
            if (act === 'raise') return fence.raise(BigInt(token));
            const data = act === 'write' ? `${token}` : ['', `${token}`];
            await fence.write(BigInt(token), data);
            landed.push(Number(readFileSync(own, 'utf8')));
          }),
        );
        expect(landed).toEqual([...landed].sort((a, b) => a - b));
        const highest = Math.max(0, ...steps.map(({ token }) => token));
        expect(await fileFence(own).highest()).toBe(highest === 0 ? undefined : BigInt(highest));
        if (existsSync(own)) expect(Number(readFileSync(own, 'utf8'))).toBeLessThanOrEqual(highest);
      }),
      { numRuns: 25 },
    );
  }, 60_000);
});

describe('the state file of fileFence', () => {
  const change = (sql: string) => {
    const db = new DatabaseSync(`${path}.pawl-fence`);
    db.exec(sql);
    db.close();
  };

  it('U3: can be shared with the previous release, even at a higher revision', async () => {
    const old = (await PREVIOUS.load('pawl/fences/files')).fileFence(path);
    await fileFence(path).write(5n, 'new');
    change('PRAGMA user_version = 1007');
    await expect(old.write(4n, 'late')).rejects.toThrow(stale);
    await old.write(6n, 'old');
    await expect(fileFence(path).write(5n, 'late')).rejects.toThrow(stale);
  });

  it.each([
    ['PRAGMA user_version = 2000', 'PAWL_FENCE_VERSION'],
    ['DROP TABLE pawl_fence', 'PAWL_FENCE_USAGE'],
    ['PRAGMA ignore_check_constraints = ON; UPDATE pawl_fence SET token = -1', 'PAWL_FENCE_USAGE'],
  ])('S7: makes the fence reject writes after %s', async (sql, code) => {
    await fileFence(path).write(5n, 'kept');
    change(sql);
    await expect(fileFence(path).write(6n, 'lost')).rejects.toMatchObject({ code });
    expect(content()).toBe('kept');
  });
});
