/** Runs as a separate process: `node sqlite-child.ts <command> <path> …`. */

import type { ConditionalWrite } from '../../../src/engines/engine.ts';
import { sqliteEngine } from '../../../src/engines/sqlite/index.ts';
import { isPawlError } from '../../../src/errors/index.ts';

const nothing: ConditionalWrite = { conditions: [], alive: [], puts: [], deletes: [], messages: [] };

function print(line: string): void {
  process.stdout.write(`${line}\n`);
}

const commands: Record<string, (path: string, ...args: string[]) => Promise<void>> = {
  /** Adds 1 to the value of "counter", `times` times. If another process has changed the value meanwhile, it tries again. */
  async increment(path, times) {
    const engine = await sqliteEngine({ path });
    for (let done = 0; done < Number(times);) {
      const { entries } = await engine.read({ keys: ['counter'], ranges: [] });
      const entry = entries.get('counter');
      const conditions = [{ key: 'counter', version: entry?.version ?? null }];
      const puts = [{ key: 'counter', value: String(Number(entry?.value ?? 0) + 1) }];
      const [result] = await engine.commit([{ ...nothing, conditions, puts }]);
      if (result?.kind === 'committed') done += 1;
    }
    await engine.close();
  },

  /** Writes new keys in a loop, three at a time. When a key is stored, it prints the key and its version. */
  async write(path, prefix) {
    const engine = await sqliteEngine({ path });
    const worker = async (name: string) => {
      for (let i = 0; ; i++) {
        const key = `${prefix}/${name}/${i}`;
        const [result] = await engine.commit([{ ...nothing, puts: [{ key, value: `value of ${key}` }] }]);
        if (result?.kind === 'committed') print(`${key} ${result.version}`);
      }
    };
    await Promise.all(['a', 'b', 'c'].map(worker));
  },

  /** Writes large values until an error. Prints the successful writes, then the error. */
  async fill(path) {
    const engine = await sqliteEngine({ path });
    try {
      for (let i = 0; ; i++) {
        const key = `large/${i}`;
        const [result] = await engine.commit([{ ...nothing, puts: [{ key, value: 'x'.repeat(20_000) }] }]);
        if (result?.kind === 'committed') print(`${key} ${result.version}`);
      }
    } catch (error) {
      print(isPawlError(error) ? `${error.code} ${error.outcome}` : String(error));
    }
  },

  /** Sends a message to an inbox. */
  async wake(path, inbox = '', message = '') {
    const engine = await sqliteEngine({ path });
    await engine.commit([
      { ...nothing, puts: [{ key: 'woken', value: message }], messages: [{ inbox, text: message }] },
    ]);
    await engine.close();
  },

  /** Opens a session, then crashes. */
  async die(path, session = '', ttlMs) {
    const engine = await sqliteEngine({ path });
    print(String(await engine.openSession(session, Number(ttlMs))));
    process.kill(process.pid, 'SIGKILL');
  },

  /** Uses all parts of an engine that have a timer, but does not close the engine. */
  async leave(path) {
    const engine = await sqliteEngine({ path });
    engine.subscribe('inbox', () => {});
    engine.watchEndings(() => {});
    await engine.commit([{ ...nothing, puts: [{ key: 'left', value: 'open' }] }]);
    print('left');
  },

  /** Uses all parts of an engine that have a timer, and then closes the engine. */
  async close(path) {
    const engine = await sqliteEngine({ path });
    engine.subscribe('inbox', () => {});
    engine.watchEndings(() => {});
    await engine.openSession('session', 60_000);
    await engine.close();
    print('closed');
  },

  /** Tries to open each path as a user who has no right to open it, and prints the error. */
  async unprivileged(...paths) {
    // Root may open every file. So if this process runs as root, it becomes another user.
    if (process.getuid?.() === 0) {
      process.setgid?.(65534);
      process.setuid?.(65534);
    }
    for (const path of paths) {
      try {
        const engine = await sqliteEngine({ path });
        await engine.close();
        print('opened');
      } catch (error) {
        print(isPawlError(error) ? `${error.code} ${error.message}` : String(error));
      }
    }
  },
};

const [command = '', path = '', ...args] = process.argv.slice(2);
await commands[command]?.(path, ...args);
