import nodeFetch from 'node-fetch';
import { describe, expect, it } from 'vitest';
import { httpResource, updateIfUnchanged } from '../../../src/fences/conditional/index.ts';
import { serve } from './resource-server.ts';

/** Replaces `before` with `value`. @returns the error's code, if any, and what the server then has */
async function write(before: string, value: unknown, options = {}) {
  const server = await serve(Buffer.from(before));
  const code = await updateIfUnchanged(httpResource(server.url, options), () => value).then(
    () => undefined,
    (error) => error.code ?? error,
  );
  return { code, stored: String(server.bytes) };
}

describe('httpResource', () => {
  it.each([[{ balance: 150 }], ['new'], [Buffer.from('new')], [false], [{ Body: 'new' }]])(
    'C5: rejects the value %j instead of emptying the resource',
    async (value) => expect(await write('old', value)).toEqual({ code: 'PAWL_FENCE_USAGE', stored: 'old' }),
  );

  it.each([[''], [{}], [{ type: 'text/plain' }], [{ body: null }]])(
    'U1: empties the resource for %j',
    async (value) => expect(await write('old', value)).toEqual({ stored: '' }),
  );

  it('C5: converts a body to a string only once, because that may drain a buffer', async () => {
    const lines = ['new'];
    const body = { toString: () => lines.splice(0).join('') };
    expect(await write('old', { body })).toEqual({ stored: 'new' });
  });

  it('C5: reads a body only once, because its getter may drain a buffer', async () => {
    const lines = ['new'];
    const value = Object.defineProperty({}, 'body', { get: () => lines.splice(0).join('') });
    expect(await write('old', value)).toEqual({ stored: 'new' });
  });

  it('C5: reports a successful write with node-fetch', async () => {
    expect(await write('old', { body: 'new' }, { fetch: nodeFetch })).toEqual({ stored: 'new' });
  });
});
