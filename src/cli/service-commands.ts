import { type CommandSpec, db } from './option-spec.ts';

/** The commands about servers, with their options and help texts. */
export const SERVICE_COMMANDS = {
  serve: {
    meaning: 'serve the locks of a store to clients in any language',
    details:
      'Clients connect over HTTP or WebSocket: see docs/service.md. The server logs JSON lines to standard error.\n\n' +
      'Options and environment variables override the --config file. docs/reference/configuration.md lists its keys.',
    positionals: [],
    exits: ['unavailable'],
    options: {
      host: {
        type: 'text',
        value: 'ADDRESS',
        env: 'PAWL_HOST',
        meaning: 'the address to listen on; if other machines can reach it, set --auth',
        otherwise: '127.0.0.1',
      },
      port: {
        type: 'count',
        value: 'N',
        env: 'PAWL_PORT',
        meaning: 'the port; 0 for any',
        otherwise: '7295',
      },
      config: {
        type: 'text',
        value: 'FILE',
        env: 'PAWL_CONFIG',
        meaning: 'a JSON config file',
      },
      auth: {
        type: 'text',
        value: 'FILE',
        env: 'PAWL_AUTH',
        meaning: 'a JSON list of clients and their rights; pawl token writes the entries',
        otherwise: 'no authentication',
      },
      insecure: { type: 'flag', meaning: 'serve without --auth on any address' },
      'tls-cert': {
        type: 'text',
        value: 'FILE',
        env: 'PAWL_TLS_CERT',
        meaning: 'the TLS certificate',
      },
      'tls-key': {
        type: 'text',
        value: 'FILE',
        env: 'PAWL_TLS_KEY',
        meaning: 'its private key',
      },
      'client-ca': {
        type: 'text',
        value: 'FILE',
        env: 'PAWL_CLIENT_CA',
        meaning: 'require client certificates signed by this CA (mutual TLS); --auth assigns their rights',
      },
      'sequencer-key': {
        type: 'text',
        value: 'FILE',
        env: 'PAWL_SEQUENCER_KEY',
        meaning: 'sign tokens with this Ed25519 key, or secret of 32 bytes or more',
      },
      trace: {
        type: 'flag',
        env: 'PAWL_TRACE',
        meaning: 'trace requests with the tracer of @opentelemetry/api; see docs/service.md',
      },
      log: {
        type: 'text',
        value: 'LEVEL',
        default: 'info',
        meaning: 'the lowest level to log: debug, info, warn, error or none',
      },
      hint: { type: 'flag', meaning: 'show commands to try' },
      db,
    },
  },
  token: {
    meaning: 'generate an access token for a client of pawl serve',
    details:
      'pawl prints the access token to standard output, and its entry for the --auth file to standard error.',
    positionals: ['NAME'],
    examples: ['pawl token ci --rights acquire,read --prefix deploy: --expires-in 30d'],
    options: {
      rights: {
        type: 'text',
        value: 'LIST',
        default: 'acquire,read',
        meaning: 'comma-separated rights: acquire, read, break or admin',
      },
      prefix: {
        type: 'text',
        value: 'PREFIX',
        meaning: 'only for locks whose names begin with PREFIX',
        otherwise: 'all locks',
      },
      'expires-in': {
        type: 'duration',
        value: 'TIME',
        meaning: 'how long the access token is valid',
        otherwise: 'no expiry',
      },
    },
  },
} as const satisfies Record<string, CommandSpec>;
