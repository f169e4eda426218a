/** In the pass `distant`, the contestants reach their server through a relay that adds 1 ms to each round trip. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { resources } from './resources.ts';
import { pass } from './settings.ts';

/** The port to which the contestants connect, for a server that listens on this one. */
export async function portFor({ port }: { readonly port: number }): Promise<number> {
  if (pass !== 'distant') return port;
  const relay = fork(join(import.meta.dirname, 'relay-process.ts'), [String(port)]);
  resources.defer(() => void relay.kill());
  return (await once(relay, 'message'))[0];
}

/** Like {@link portFor}, for a connection string. */
export async function urlFor(address: string): Promise<string> {
  if (pass !== 'distant') return address;
  // MongoDB's driver would discover the member's own port.
  const url = new URL(address.replace(/replicaSet=\w+/, 'directConnection=true'));
  url.port = String(await portFor({ port: Number(url.port) }));
  return url.href;
}
