import { execFileSync } from 'node:child_process';
import { readlinkSync } from 'node:fs';
import { findProgram } from '../../packages/lab/src/torture/servers/programs.ts';

/** Debian installs some network tools in `/usr/sbin`, which isn't always on the `PATH`. */
export function findTool(name: string): string | undefined {
  return findProgram(name, ['/usr/sbin']);
}

function run(tool: string, ...args: string[]): string {
  return execFileSync(findTool(tool) ?? tool, args, { encoding: 'utf8' });
}

/** @throws unless this process has left its parent's namespace for one whose only interface is a loopback that is still down. */
export function assertNewNamespace(): void {
  const isOwn = readlinkSync('/proc/self/ns/net') !== readlinkSync(`/proc/${process.ppid}/ns/net`);
  const links: { ifname: string; flags: string[] }[] = JSON.parse(run('ip', '-json', 'link'));
  if (!isOwn || !links.every(({ ifname, flags }) => ifname === 'lo' && !flags.includes('UP')))
    throw new Error('This process is not in a new network namespace. Start it with runInNamespace.');
}

/** The loopback network of a private namespace, whose firewall can drop packets. */
export class Network {
  /** @throws before it changes anything, unless this process is in a new namespace. */
  constructor() {
    assertNewNamespace();
    run('ip', 'link', 'set', 'lo', 'up');
    // Packets are dropped when they arrive. If we dropped them on the way out, the sender's kernel would know.
    run('nft', 'add table ip test; add chain ip test faults { type filter hook input priority 0; }');
  }

  /** Drops every packet to or from these ports, as if their machine were gone. */
  silence(...ports: number[]): void {
    for (const side of ['sport', 'dport'])
      run('nft', `add rule ip test faults tcp ${side} { ${ports} } drop`);
  }

  /** Silences the open connections to a port, as if a gateway had forgotten them. New connections still work. */
  dropConnectionsTo(port: number): void {
    const open = this.connections().filter(({ to }) => to === port);
    if (open.length === 0) throw new Error(`This process has no connection to port ${port}.`);
    this.silence(...open.map(({ from }) => from));
  }

  /** Lets all packets through again. */
  heal(): void {
    run('nft', 'flush chain ip test faults');
  }

  /** The ports of this process's TCP connections, including those that are still connecting. */
  connections(): { from: number; to: number }[] {
    const lines = run('ss', '--tcp', '--numeric', '--processes').split('\n');
    return lines
      .filter((line) => line.includes(`pid=${process.pid},`))
      .map((line) => {
        const [, from, to] = /:(\d+) +\S+:(\d+) /.exec(line) ?? [];
        return { from: Number(from), to: Number(to) };
      });
  }
}
