import { has } from './adapter.ts';
import { rejectionOf } from './redis.ts';

interface Connection {
  readonly options?: { readonly db?: number };
  readonly stream?: { readonly writable?: boolean };
  sendCommand(command: Command, ...rest: unknown[]): unknown;
  on(event: 'error', listener: (error: Error) => void): unknown;
  disconnect(reconnect: boolean): void;
}

interface Command {
  readonly name: string;
  resolve(response: unknown): void;
  reject(error: Error): void;
}

/** A server that can't select at all has every client in database 0, whatever their settings say, so they share their locks. */
const NO_OTHER_DATABASES = /unknown command|unsupported command|only 0th database/i;

/**
 * Makes one of Pawl's own connections reconnect if its `SELECT` fails, as it does during someone's slow script. ioredis (5.0 to
 * 6.2) would go on in database 0, where the locks that others hold look free. Call this before the connection opens.
 *
 * @param hasDatabases whether the server is known to support `SELECT`
 */
export function stayInDatabase(connection: object, hasDatabases = false): void {
  if (!has<Connection>(connection, 'sendCommand') || !connection.options?.db) return;
  const { sendCommand } = connection;
  /** The current socket's `SELECT`. That of an earlier socket can still time out. */
  let latest: { error?: Error } = {};
  connection.sendCommand = (command, ...rest) => {
    const { resolve, reject } = command;
    if (command.name === 'select') {
      const select: typeof latest = {};
      latest = select;
      command.resolve = (response) => {
        hasDatabases = true;
        resolve(response);
      };
      command.reject = (error) => {
        if (hasDatabases || !NO_OTHER_DATABASES.test(rejectionOf(error))) select.error ??= error;
        reject(error);
      };
    } else {
      // ioredis 5 can send commands before it has the response to `SELECT`, so theirs may come from database 0.
      command.resolve = (response) => (latest.error === undefined ? resolve(response) : reject(latest.error));
    }
    return sendCommand.call(connection, command, ...rest);
  };
  // We wait for this event, because ioredis 6 repeats a rejected `SELECT` by itself when it falls back to RESP2.
  connection.on('error', (error) => {
    if (error === latest.error && connection.stream?.writable) connection.disconnect(true);
  });
}
