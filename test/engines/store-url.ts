import type { Store } from '../releases/stores.ts';

/** The address of a test store, in the form that `connect` and `openStore` take. */
export function urlOf({ kind, address }: Store): string {
  if (kind === 'etcd') return address.replace('http:', 'etcd:');
  // With discovery, the driver would find its way around a proxy.
  if (kind === 'mongodb') return address.replace(/\?.*/, '?directConnection=true');
  return kind === 'zookeeper' ? `zookeeper://${address}` : address;
}
