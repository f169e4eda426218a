import { StoreUnusableError } from '../errors.ts';

/*
 * Loads the optional drivers. Each `import()` has a literal name, and is awaited inside `try`. Only in this form do all bundlers
 * leave out a driver that is not installed.
 */

/** @throws StoreUnusableError if `pg` is not installed */
export async function loadPg(): Promise<Pick<typeof import('pg'), 'Client' | 'Pool'>> {
  try {
    return (await import('pg')).default;
  } catch (error) {
    throw whyNotLoaded('pg', error);
  }
}

/** @throws StoreUnusableError if `mysql2` is not installed */
export async function loadMysql2(): Promise<
  Pick<typeof import('mysql2'), 'createConnection' | 'createPool'>
> {
  try {
    return (await import('mysql2')).default;
  } catch (error) {
    throw whyNotLoaded('mysql2', error);
  }
}

/** @throws StoreUnusableError if `ioredis` is not installed */
export async function loadIoredis(): Promise<Pick<typeof import('ioredis'), 'Redis'>> {
  try {
    return await import('ioredis');
  } catch (error) {
    throw whyNotLoaded('ioredis', error);
  }
}

/** @throws StoreUnusableError if `mongodb` is not installed */
export async function loadMongodb(): Promise<typeof import('mongodb')> {
  try {
    return await import('mongodb');
  } catch (error) {
    throw whyNotLoaded('mongodb', error);
  }
}

/** @throws StoreUnusableError if `@grpc/grpc-js` is not installed */
export async function loadGrpc(): Promise<typeof import('@grpc/grpc-js')> {
  try {
    return await import('@grpc/grpc-js');
  } catch (error) {
    throw whyNotLoaded('@grpc/grpc-js', error);
  }
}

function whyNotLoaded(driver: string, cause: unknown): unknown {
  const { code, message = '' } = cause as NodeJS.ErrnoException;
  if (message.startsWith('Dynamic require of')) {
    const detail = `its driver ${driver} needs require(), which this bundle lacks. Build it as CommonJS, or leave the driver out of the bundle`;
    return new StoreUnusableError('The store', detail, { cause });
  }
  // The errors of Vite, workerd and Deno have no code.
  const isMissing =
    code === 'ERR_MODULE_NOT_FOUND' ||
    code === 'MODULE_NOT_FOUND' ||
    /could not (resolve|find)|no such module/i.test(message);
  if (!isMissing) return cause;
  const detail = `its driver ${driver} is not installed. Install it with: npm install ${driver}`;
  return new StoreUnusableError('The store', detail, { cause });
}
