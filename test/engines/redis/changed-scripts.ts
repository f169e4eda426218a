import type { Command, Redis } from 'ioredis';

/** Makes a client change each script before Redis runs it, to imitate a server whose Lua differs. */
export function withScriptsChanged(client: Redis, change: (script: string) => string): Redis {
  const send = client.sendCommand.bind(client);
  client.sendCommand = (command: Command, ...rest) => {
    // Redis only knows the changed script, so each call goes on to EVAL.
    if (/^eval$/i.test(command.name)) command.args[0] = change(String(command.args[0]));
    return send(command, ...rest);
  };
  return client;
}
