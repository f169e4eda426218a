import { LocalServer } from './local-server.ts';
import { findProgram, freePort } from './programs.ts';

/** Says what is missing on this machine to run Redis. `undefined` if nothing is missing. */
export function lackForRedis(): string | undefined {
  return findProgram('redis-server') === undefined ? 'redis-server is not on PATH' : undefined;
}

export class RedisServer extends LocalServer {
  constructor() {
    super('Redis');
  }

  /**
   * @param persistent whether Redis flushes each write to its disk
   * @param more more command-line options for Redis
   */
  async start(persistent = true, more: readonly string[] = []): Promise<void> {
    this.port ||= await freePort();
    const network = ['--port', `${this.port}`, '--bind', '127.0.0.1'];
    const disk = persistent ? ['--appendonly', 'yes', '--appendfsync', 'always'] : ['--appendonly', 'no'];
    await this.run(
      'redis-server',
      [...network, '--save', '', ...disk, ...more],
      /Ready to accept connections/,
    );
  }
}
