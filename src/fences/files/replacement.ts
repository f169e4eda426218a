import { createHash, randomBytes } from 'node:crypto';
import { closeSync, constants, fsyncSync, openSync, renameSync, rmSync, type Stats } from 'node:fs';
import { chmod, type FileHandle, lchown, open, readdir, rm, stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { FenceUsageError } from '../../errors/fence-errors.ts';
import { isError } from '../../runtime/builtins.ts';
import { hasPermissionModel, hostName } from '../../runtime/machine.ts';

/** The new content of a file. */
export type FileData =
  string | Uint8Array | Iterable<string | Uint8Array> | AsyncIterable<string | Uint8Array>;

const TEMP_SUFFIX = '.pawl-new';
let cachedHostId: string | undefined;

/** A temporary file with the complete new content. It is already flushed to the disk. */
export class Replacement {
  readonly #path: string;
  readonly #target: string;

  private constructor(path: string, target: string) {
    this.#path = path;
    this.#target = target;
  }

  /**
   * Writes `data` to a temporary file in the folder of `target`, and flushes it to the disk.
   *
   * @throws FenceUsageError if `target` is not a file, or `data` has a wrong type
   */
  static async write(target: string, data: FileData): Promise<Replacement> {
    checkData(target, data);
    const before = await statIfExists(target);
    const path = tempPathFor(target);
    // The content may be secret. So only the owner can read the temporary file until it gets the permissions of the target.
    const file = await create(path, before === undefined ? 0o666 : 0o600);
    try {
      await fill(file, data, before);
    } catch (error) {
      await rm(path, { force: true });
      throw error;
    }
    return new Replacement(path, target);
  }

  /** Renames the temporary file to the target. After a crash, the target has either the old or the new content. */
  replaceTarget(): void {
    renameSync(this.#path, this.#target);
    flushFolder(dirname(this.#target));
  }

  /** Deletes the temporary file. Does nothing after {@link replaceTarget}. */
  discard(): void {
    rmSync(this.#path, { force: true });
  }
}

/** Identifies this host in the names of temporary files, because two hosts can have processes with the same id. */
function hostId(): string {
  // Without a host name, a random id ensures that we never delete another process's files.
  cachedHostId ??= createHash('sha256')
    .update(hostName() ?? randomBytes(16))
    .digest('hex')
    .slice(0, 8);
  return cachedHostId;
}

/** A name for a temporary file in the folder of `target`. If this process is killed, {@link removeLeftovers} finds the file. */
export function tempPathFor(target: string): string {
  const random = randomBytes(6).toString('hex');
  return join(dirname(target), `.${basename(target)}.${hostId()}.${process.pid}.${random}${TEMP_SUFFIX}`);
}

/** Deletes the temporary files for `target` that killed processes of this host have left. */
export async function removeLeftovers(target: string): Promise<void> {
  const folder = dirname(target);
  const start = `.${basename(target)}.${hostId()}.`;
  for (const name of await readdir(folder)) {
    if (!name.startsWith(start) || !name.endsWith(TEMP_SUFFIX)) continue;
    // Check the rest of the name too, because the name of another file can start with the same text.
    const [, pid] = /^(\d+)\.[0-9a-f]{12}$/.exec(name.slice(start.length, -TEMP_SUFFIX.length)) ?? [];
    if (pid !== undefined && !isAlive(Number(pid))) await rm(join(folder, name), { force: true });
  }
}

/** Handles an error of the file system. Throws it again, unless it says that the file does not exist. */
export function ignoreMissing(error: unknown): undefined {
  if (!(isError(error) && 'code' in error && error.code === 'ENOENT')) throw error;
}

function checkData(target: string, data: unknown): void {
  if (typeof data === 'string' || data instanceof Uint8Array) return;
  if (typeof data === 'object' && data !== null && (Symbol.iterator in data || Symbol.asyncIterator in data))
    return;
  throw new FenceUsageError(
    basename(target),
    `The content of "${basename(target)}" must be a string, bytes, or a stream of them, but was ${data === null ? 'null' : typeof data}.`,
  );
}

type NewFile = Pick<FileHandle, 'writeFile' | 'chown' | 'chmod' | 'sync' | 'close'>;

async function create(path: string, mode: number): Promise<NewFile> {
  if (!hasPermissionModel()) return open(path, 'wx', mode);
  // With `O_SYNC`, each write reaches the disk without `fsync`.
  const file = await open(
    path,
    constants.O_WRONLY | constants.O_CREAT | constants.O_EXCL | constants.O_SYNC,
    mode,
  );
  return {
    writeFile: (data) => file.writeFile(data),
    chown: (uid, gid) => lchown(path, uid, gid),
    chmod: (wanted) => chmod(path, wanted),
    sync: async () => {},
    close: () => file.close(),
  };
}

async function fill(file: NewFile, data: FileData, before: Stats | undefined): Promise<void> {
  try {
    await file.writeFile(data);
    if (before !== undefined) {
      // Only root can change the owner. Other users can still set the group, if they belong to it.
      await file.chown(before.uid, before.gid).catch(() => file.chown(-1, before.gid).catch(() => {}));
      // Set the permissions after the owner, because a new owner resets some of them.
      await file.chmod(before.mode & 0o7777);
    }
    await file.sync();
  } finally {
    await file.close();
  }
}

/** Information about the present file. `undefined` if the file does not exist. */
async function statIfExists(target: string): Promise<Stats | undefined> {
  const found = await stat(target).catch(ignoreMissing);
  if (found === undefined || found.isFile()) return found;
  throw new FenceUsageError(basename(target), `"${target}" is not a file, so it cannot be replaced by one.`);
}

/** Flushes a folder to the disk, so that a rename in it survives a crash. Windows does not need this, and `node --permission` cannot. */
function flushFolder(folder: string): void {
  if (process.platform === 'win32' || hasPermissionModel()) return;
  const handle = openSync(folder, 'r');
  try {
    fsyncSync(handle);
  } finally {
    closeSync(handle);
  }
}

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    return !(isError(error) && 'code' in error && error.code === 'ESRCH');
  }
}
