import { LocalServer } from './local-server.ts';
import { findProgram, freePort } from './programs.ts';

/** Says what is missing on this machine to run etcd. `undefined` if nothing is missing. */
export function lackForEtcd(): string | undefined {
  return findProgram('etcd') === undefined ? 'etcd is not on PATH' : undefined;
}

/** One member of an etcd cluster. By default, it is the only member. */
export class EtcdServer extends LocalServer {
  /** The port for the other members. */
  peerPort = 0;

  constructor() {
    super('etcd');
  }

  /** @param more more flags for etcd, by name */
  async start(more: Readonly<Record<string, string>> = {}): Promise<void> {
    this.port ||= await freePort();
    this.peerPort ||= await freePort();
    const [client, peer] = [`http://127.0.0.1:${this.port}`, `http://127.0.0.1:${this.peerPort}`];
    const flags = {
      name: 'only',
      'data-dir': this.data,
      'listen-client-urls': client,
      'advertise-client-urls': client,
      'listen-peer-urls': peer,
      'initial-advertise-peer-urls': peer,
      'initial-cluster': `only=${peer}`,
      'log-level': 'error',
      ...more,
    };
    const args = Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`);
    // On arm64, etcd starts only if this variable is set.
    await this.run('etcd', args, () => isHealthy(client), { ...process.env, ETCD_UNSUPPORTED_ARCH: 'arm64' });
  }
}

async function isHealthy(client: string): Promise<boolean> {
  try {
    const response = await fetch(`${client}/health`, { signal: AbortSignal.timeout(2000) });
    return ((await response.json()) as { health: string }).health === 'true';
  } catch {
    return false;
  }
}
