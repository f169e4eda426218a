import { describe, expect, it } from 'vitest';
import { FIELDS } from '../../src/protocol/errors.ts';
import { memoryEngine, SimulatedClock } from '../../src/testing/index.ts';
import { acquireMessage, ask, greeted, running } from './setup.ts';

describe("the server's API", () => {
  it('serves the paths that its OpenAPI document lists', async () => {
    const { server } = await running();
    const { body } = await ask(server.url, 'GET', '/openapi.json');
    expect(body.openapi).toBe('3.1.0');
    const paths = body.paths as Record<string, Record<string, unknown>>;
    for (const [path, methods] of Object.entries(paths)) {
      for (const method of Object.keys(methods)) {
        if (path.endsWith('/watch')) continue;
        const there = path.replace('{name}', 'x').replace('{session}', 's');
        const answer = await ask(server.url, method.toUpperCase(), there, method === 'post' ? {} : undefined);
        expect([path, answer.status === 404 || answer.status === 405]).toEqual([path, false]);
      }
    }
    expect(Object.keys(paths).length).toBeGreaterThan(30);
    // The lease in a list of holders and the lease in the answer to an acquire have different fields. So they need two schemas.
    const { schemas } = body.components as { schemas: Record<string, { properties: object }> };
    expect(schemas.Lease?.properties).toHaveProperty('leftMs');
    expect(schemas.AcquiredLease?.properties).toHaveProperty('endsAtMs');
  });

  it('sends whole milliseconds where its OpenAPI document promises integers', async () => {
    const clock = new SimulatedClock();
    const engine = memoryEngine({ clock });
    const { url } = (await running({ clock, engine })).server;
    const wallMs = clock.wallMs.bind(clock);
    clock.wallMs = () => Math.floor(wallMs());
    await ask(url, 'POST', '/v1/locks/x/acquire', { ttlMs: 60_000 });
    // The second round gets the cached overview, with its times adjusted.
    for (const ms of [40_000.25, 0.25]) {
      await clock.advance(ms);
      for (const path of ['/v1/overview', '/v1/timeline?lock=x']) {
        const text = JSON.stringify((await ask(url, 'GET', path)).body);
        expect(text).toContain('"leftMs":20000');
        expect(text).not.toMatch(/":\d+\.\d/);
      }
    }
  });

  it('documents the query of a DELETE, and the types of percentiles and of the document itself', async () => {
    const { server } = await running();
    const { paths, components } = (await ask(server.url, 'GET', '/openapi.json')).body;
    expect(paths['/v1/sessions/{session}'].delete.parameters[1]).toMatchObject({
      name: 'unused',
      in: 'query',
    });
    expect(JSON.stringify(components.schemas.Activity.properties.waitP99Ms.items)).toContain('"number"');
    expect(paths['/openapi.json'].get.responses[200].content['application/json'].schema).toEqual({
      type: 'object',
    });
  });

  it('gives each route an operationId that can name a function', async () => {
    const { paths } = (await ask((await running()).server.url, 'GET', '/openapi.json')).body;
    const ids = Object.values<object>(paths)
      .flatMap(Object.values)
      .map(({ operationId }) => operationId);
    expect(new Set(ids).size).toBe(ids.length);
    for (const id of ids) expect(id).toMatch(/^[a-z][A-Za-z]+$/);
    // Generated clients break if these change.
    expect(ids).toEqual(
      expect.arrayContaining(['openSession', 'acquire', 'acquireByField', 'pauseJob', 'getOverview']),
    );
  });

  it('documents every field of an error', async () => {
    const { url } = (await running()).server;
    const { properties } = (await ask(url, 'GET', '/openapi.json')).body.components.schemas.Problem;
    const acquire = async (fields: object) => (await ask(url, 'POST', '/v1/locks/x/acquire', fields)).body;
    await acquire({ ttlMs: 60_000 });
    const errors = [await acquire({ ttlMs: 60_000, waitMs: 1 }), await acquire({ ttlMs: 'long' })];
    const sent = errors.flatMap(Object.keys);
    expect(sent).toEqual(expect.arrayContaining(['waitedMs', 'parameter']));
    expect(Object.keys(properties)).toEqual(expect.arrayContaining([...sent, ...FIELDS]));
  });

  it("doesn't read request parameters from __proto__", async () => {
    const { server } = await running();
    const raw = await greeted(server.url);
    raw.socket.send('[{"id":1,"method":"acquire","params":{"__proto__":{"session":"s","request":"r"}}}]');
    expect(await raw.answer(1)).toMatchObject({ error: { code: 'PAWL_UNKNOWN_OPTION' } });
    raw.send(acquireMessage(2, 'nobody', 'x'));
    expect(await raw.answer(2)).toMatchObject({ result: { kind: 'sessionEnded' } });
  });
});
