import { describe, expect, it } from 'vitest';
import { httpResource, updateIfUnchanged } from '../../../src/fences/conditional/index.ts';
import { serve } from './resource-server.ts';

const LATIN_1 = Buffer.from('Müller', 'latin1');
const append = (old) => ({ ...old, body: `${old.body}!` });

describe('httpResource', () => {
  it.each(['Müller', 'a stored \uFFFD'])(
    'updates "%s" on a server that compresses responses',
    async (text) => {
      const server = await serve(Buffer.from(text));
      await updateIfUnchanged(httpResource(server.url), append);
      expect(String(server.bytes)).toBe(`${text}!`);
    },
  );

  it("U1: sends the application's current headers, including its own Accept-Encoding", async () => {
    const server = await serve(Buffer.from('a'));
    const headers = {};
    const resource = httpResource(server.url, { headers });
    headers['Accept-Encoding'] = 'br';
    await resource.read();
    expect(server.headers['accept-encoding']).toBe('br');
  });

  it('U1: reads with headers that are given as pairs', async () => {
    const server = await serve(Buffer.from('a'));
    await httpResource(server.url, { headers: [['authorization', 'x']] }).read();
    expect(server.headers.authorization).toBe('x');
  });

  it("U1: lets the application's fetch decode the body", async () => {
    const server = await serve(LATIN_1);
    const decoding = async (...args) => {
      const response = await fetch(...args);
      response.text = async () => Buffer.from(await response.arrayBuffer()).toString('latin1');
      return response;
    };
    await updateIfUnchanged(httpResource(server.url, { fetch: decoding }), append);
    expect(String(server.bytes)).toBe('Müller!');
  });

  it('U1: lets a subclass of Response decode the body', async () => {
    const server = await serve(LATIN_1);
    class Latin1Response extends Response {
      async text() {
        return Buffer.from(await this.arrayBuffer()).toString('latin1');
      }
    }
    const decoding = (...args) =>
      fetch(...args).then((response) => new Latin1Response(response.body, response));
    await updateIfUnchanged(httpResource(server.url, { fetch: decoding }), append);
    expect(String(server.bytes)).toBe('Müller!');
  });

  it("doesn't write back text that isn't UTF-8", async () => {
    const server = await serve(LATIN_1);
    await expect(updateIfUnchanged(httpResource(server.url), append)).rejects.toMatchObject({
      code: 'PAWL_FENCE_USAGE',
      message: expect.stringContaining('not valid UTF-8'),
    });
    expect(server.bytes).toEqual(LATIN_1);
  });

  it("U1: can read and replace text that isn't UTF-8", async () => {
    const server = await serve(LATIN_1);
    const { value } = await updateIfUnchanged(httpResource(server.url), () => ({ body: 'new' }));
    expect([value.body, String(server.bytes)]).toEqual(['M\uFFFDller', 'new']);
  });

  it('U1: reads JSON without its byte order mark', async () => {
    const { url } = await serve(Buffer.from('\uFEFF{}'));
    expect((await httpResource(url).read()).value.body).toBe('{}');
  });
});
