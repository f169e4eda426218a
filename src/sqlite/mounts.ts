import { realpathSync, type Stats, statSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { StoreUnusableError } from '../errors/index.ts';
import { mountOf } from '../runtime/machine.ts';

/** Docker Desktop's and WSL's file systems for the host's folders aren't listed, because they serve one machine. */
const NETWORK_TYPES =
  /^(?:nfs4?|cifs|smb3|afs|ceph|lustre|gpfs|beegfs|gfs2|ocfs2|fuse\.(?:sshfs|glusterfs|ceph-fuse|juicefs|gcsfuse|s3fs|rclone))$/;

/** Returns the error for a file of locks whose mount would keep processes from seeing each other's writes. */
export function mountError(path: string): StoreUnusableError | undefined {
  return mountedFileError(path) ?? networkShareError(path);
}

/**
 * Returns the error for a file that is mounted from another place than its directory. SQLite keeps its latest commits and its own
 * locks in two files next to the database, so everyone who sees the file in a different directory has their own.
 */
export function mountedFileError(path: string): StoreUnusableError | undefined {
  const realPath = realPathOf(path);
  const file = mountOf(realPath);
  if (file?.point !== realPath || statOf(realPath)?.isDirectory()) return undefined;
  if (file.origin === join(mountOf(dirname(realPath))?.origin ?? '', basename(realPath))) return undefined;
  return new StoreUnusableError(
    nameOf(resolve(path)),
    "it is mounted without its directory, so each container has its own -wal and -shm files, and misses the others' writes. " +
      'Stop all containers that use it, and mount a directory instead. Unless they have closed the file cleanly, it can be outdated or corrupt',
  );
}

/** Only a new store is rejected, because an existing one may well be in production on a single machine. */
function networkShareError(path: string): StoreUnusableError | undefined {
  const file = statOf(path);
  const type = mountOf(realPathOf(file === undefined ? dirname(path) : path))?.type ?? '';
  if (file?.size || !NETWORK_TYPES.test(type)) return undefined;
  return new StoreUnusableError(
    nameOf(resolve(path)),
    `it would be on a network file system (${type}), where two machines can hold the same lock. Use a local disk for one machine, ` +
      'and a database server or pawl serve for several',
  );
}

/** The name of a database in error messages. */
export function nameOf(path: string): string {
  return `The SQLite database "${path}"`;
}

/** The absolute path without symlinks, as far as they can be resolved. */
export function realPathOf(path: string): string {
  try {
    return realpathSync(path);
  } catch {
    // With Deno's or Node's permission flags, the process may not be allowed to read the directories above the file.
    return resolve(path);
  }
}

function statOf(path: string): Stats | undefined {
  try {
    return statSync(path);
  } catch {
    // Opening the file reports why it can't be reached.
    return undefined;
  }
}
