import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { LocalServer } from '../../../packages/lab/src/torture/servers/local-server.ts';
import { freePort } from './server-tools.ts';

/** A Sentinel that knows one primary under the name `main`. After `kill`, it starts again on the same port. */
export class RedisSentinel extends LocalServer {
  constructor() {
    super('Sentinel');
  }

  async start(primaryPort: number): Promise<void> {
    this.port ||= await freePort();
    const file = join(this.folder, 'sentinel.conf');
    writeFileSync(
      file,
      `bind 127.0.0.1\nport ${this.port}\nsentinel monitor main 127.0.0.1 ${primaryPort} 1\n`,
    );
    await this.run('redis-server', [file, '--sentinel'], /\+monitor/);
  }
}
