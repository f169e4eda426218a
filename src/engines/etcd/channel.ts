import { isIP } from 'node:net';
import { checkServerIdentity } from 'node:tls';
import type { Client } from '@grpc/grpc-js';
import type { Endpoint, tlsFiles } from './endpoints.ts';

/** The package `@grpc/grpc-js`. Users install it only if they need it. So Pawl loads it only when it creates an etcd engine. */
export type Grpc = typeof import('@grpc/grpc-js');

const CHANNEL_OPTIONS = {
  'grpc.initial_reconnect_backoff_ms': 100,
  'grpc.max_reconnect_backoff_ms': 1000,
  'grpc.max_receive_message_length': -1,
  // Without this, a new client would reuse the connection of the client that it replaces.
  'grpc.use_local_subchannel_pool': 1,
  'grpc.keepalive_time_ms': 10_000,
  'grpc.keepalive_timeout_ms': 3000,
};

/** Creates the gRPC client for one etcd member. It connects on first use. */
export function createClient(grpc: Grpc, endpoint: Endpoint, files: ReturnType<typeof tlsFiles>): Client {
  const { target, secure } = endpoint;
  if (!secure) return new grpc.Client(target, grpc.credentials.createInsecure(), CHANNEL_OPTIONS);
  const host = target.replace(/^\[|\]?:\d+$/g, '');
  const credentials = grpc.credentials.createSsl(...files, {
    checkServerIdentity: (_name, certificate) => checkServerIdentity(host, certificate),
  });
  // gRPC always sends the host as the TLS server name, and Node rejects an IP address there. So we send a name that belongs to
  // nobody. The certificate must still be valid for the address.
  const serverName = isIP(host) ? { 'grpc.ssl_target_name_override': 'ip-address.invalid' } : {};
  return new grpc.Client(target, credentials, { ...CHANNEL_OPTIONS, ...serverName });
}
