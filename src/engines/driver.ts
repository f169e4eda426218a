import { StoreUnusableError } from '../errors.ts';

/**
 * Handles the error if an optional driver is missing. Write it exactly like this: `import('pg').catch(notInstalled('pg'))`. If
 * the driver is not installed, bundlers then leave it out instead of failing.
 *
 * @throws StoreUnusableError if the driver is not installed. The message says how to install the driver.
 */
export function notInstalled(driver: string): (cause: unknown) => never {
  return (cause) => {
    const { code } = cause as NodeJS.ErrnoException;
    if (code !== 'ERR_MODULE_NOT_FOUND' && code !== 'MODULE_NOT_FOUND') throw cause;
    const detail = `its driver ${driver} is not installed. Install it with: npm install ${driver}`;
    throw new StoreUnusableError('The store', detail, { cause });
  };
}
