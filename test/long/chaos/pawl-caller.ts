import type { Pawl } from '../../../src/client/pawl.ts';
import type { Lease } from '../../../src/leases/lease.ts';
import type { Ask, Caller, Held } from './caller.ts';

/** Pawl's own client. It uses the store directly, or one of Pawl's servers. */
export class PawlCaller implements Caller {
  readonly #pawl: Pawl;
  readonly #ttlMs: number;

  constructor(pawl: Pawl, ttlMs: number) {
    this.#pawl = pawl;
    this.#ttlMs = ttlMs;
  }

  async acquire({ names, permits, ...rest }: Ask): Promise<Held> {
    const settings = { ...rest, ttlMs: this.#ttlMs };
    const [name = ''] = names;
    if (permits !== null) return heldBy(await this.#pawl.semaphore(name, permits).acquire(settings));
    if (names.length === 1) return heldBy(await this.#pawl.acquire(name, settings));
    const set = await this.#pawl.acquireAll(names, settings);
    return {
      grants: [...set.tokens].map(([each, token]) => ({ name: each, mode: rest.mode, slot: 0, token })),
      assertHeld: () => set.assertHeld(),
      release: () => set.release(),
    };
  }

  async resume(exported: string): Promise<Held> {
    return heldBy(await this.#pawl.resume(exported));
  }

  async holders(name: string): Promise<readonly { readonly token: bigint; readonly slot: number }[]> {
    return (await this.#pawl.inspect(name)).holders;
  }

  async breakLock(name: string, token: bigint, slot: number): Promise<void> {
    await this.#pawl.breakLock(name, { token, slot, reason: 'chaos' });
  }

  close(): Promise<void> {
    return this.#pawl.close();
  }
}

function heldBy(lease: Lease): Held {
  const { name, mode, slot, token } = lease;
  return {
    grants: [{ name, mode, slot, token }],
    assertHeld: () => lease.assertHeld(),
    release: () => lease.release(),
    export: () => lease.export(),
  };
}
