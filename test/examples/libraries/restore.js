/* Restores a session with the real OAuth client, which reads its store under the lock of the documented hook. */
import { OAuthClient } from '@atproto/oauth-client';
import { requestLock } from './hook.ts';

const store = { set: async () => {}, del: async () => {} };
const client = new OAuthClient({
  responseMode: 'query',
  handleResolver: { resolve: async () => null },
  clientMetadata: {
    client_id: 'http://localhost',
    redirect_uris: ['http://127.0.0.1/'],
    scope: 'atproto',
    token_endpoint_auth_method: 'none',
  },
  safeFetch: () => Promise.reject(new Error('This program needs no network.')),
  stateStore: { ...store, get: async () => undefined },
  sessionStore: {
    ...store,
    get() {
      console.log('reading the session');
      return new Promise(() => {});
    },
  },
  runtimeImplementation: { requestLock },
});
await client.restore('did:plc:aaaaaaaaaaaaaaaaaaaaaaaa');
