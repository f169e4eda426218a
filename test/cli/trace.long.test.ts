import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { connect } from '../../src/client/connect.ts';
import { npmInstall } from '../support/servers/server-tools.ts';
import { Bench, type Running } from './cli.ts';

const bench = new Bench();
const PACKAGES = ['@opentelemetry/api@1.10.0', '@opentelemetry/sdk-trace@3.2.0'];
const TRACE = '0af7651916cd43dd8448eb211c80319c';
const PARENT = 'b7ad6b7169203331';

/** A program that sets up OpenTelemetry. Its spans are written to a file only when somebody flushes them. */
const SDK = `
import { appendFileSync } from 'node:fs';
import { trace } from '@opentelemetry/api';
import { TracerProvider, BatchSpanProcessor } from '@opentelemetry/sdk-trace';
const exporter = {
  export(spans, done) {
    for (const span of spans) {
      const { name, kind, attributes, status } = span;
      const events = span.events.map((event) => event.name);
      const ids = { traceId: span.spanContext().traceId, parent: span.parentSpanContext?.spanId };
      appendFileSync(process.env.SPANS, JSON.stringify({ name, kind, attributes, status, events, ...ids }) + '\\n');
    }
    done({ code: 0 });
  },
  shutdown: async () => {},
};
const spanProcessors = [new BatchSpanProcessor({ exporter, scheduledDelayMillis: 3_600_000 })];
trace.setGlobalTracerProvider(new TracerProvider({ spanProcessors }));
`;

/** The project of a user who has installed OpenTelemetry. */
const project = mkdtempSync(join(tmpdir(), 'pawl-trace-'));

beforeAll(() => {
  npmInstall(project, PACKAGES);
  writeFileSync(join(project, 'sdk.mjs'), SDK);
}, 300_000);
afterAll(() => rmSync(project, { recursive: true, force: true }));

/** Starts a Pawl server in the user's project. */
async function serve(env: string): Promise<{ server: Running; url: string }> {
  const server = bench.shell(`cd '${project}' && ${env} exec $PAWL serve --port 0 --trace`);
  return { server, url: await server.url() };
}

describe('pawl serve --trace', () => {
  it('records spans with a preloaded OpenTelemetry SDK, and flushes them on shutdown', async () => {
    const file = join(project, 'spans.jsonl');
    const sdk = pathToFileURL(join(project, 'sdk.mjs')).href;
    const { server, url } = await serve(`SPANS='${file}' NODE_OPTIONS='--import=${sdk}'`);
    const pawl = await connect(url);
    const owner = { traceparent: `00-${TRACE}-${PARENT}-01` };
    const held = await pawl.acquire('x', { owner });
    const waiting = pawl.acquire('x', { owner, waitMs: 60_000 });
    for await (const { waiting: count } of pawl.watch('x', { everyMs: 20 })) if (count === 1) break;
    await held.release();
    const lease = await waiting;
    await pawl.close();
    expect(existsSync(file)).toBe(false);
    server.child.kill('SIGTERM');
    expect(await server.ended).toMatchObject({ code: 0, stderr: expect.not.stringContaining('"warn"') });
    const lines = readFileSync(file, 'utf8').trim().split('\n');
    const spans = lines.map((line) => JSON.parse(line));
    const acquires = spans.filter(({ name }) => name === 'pawl/acquire');
    const one = { kind: 1, traceId: TRACE, parent: PARENT, status: { code: 0 } };
    expect(acquires).toMatchObject([
      { ...one, events: [], attributes: { 'pawl.token': String(held.token) } },
      { ...one, events: ['pawl.queued'], attributes: { 'pawl.token': String(lease.token) } },
    ]);
    expect(spans.find(({ name }) => name === 'pawl/release')).toMatchObject(one);
    const [opened] = spans.filter(({ name }) => name === 'pawl/openSession');
    expect(opened.parent).toBeUndefined();
    expect(opened.traceId).not.toBe(TRACE);
  });

  it('works as docs/reference/http.md shows it', async () => {
    const page = readFileSync(new URL('../../docs/reference/http.md', import.meta.url), 'utf8');
    writeFileSync(join(project, 'tracing.mjs'), /^```js\n(.*?)^```/ms.exec(page)?.[1] ?? '');
    const [, variable = ''] = /^(NODE_OPTIONS=\S+) npx pawl serve --trace$/m.exec(page) ?? [];
    const { server, url } = await serve(variable);
    const pawl = await connect(url);
    await (await pawl.acquire('x')).release();
    await pawl.close();
    server.child.kill('SIGTERM');
    const { stdout } = await server.ended;
    for (const name of ['pawl/acquire', 'pawl/release']) expect(stdout).toContain(`name: '${name}'`);
  });

  it('warns but keeps serving if no SDK is registered', async () => {
    const { server, url } = await serve('');
    const pawl = await connect(url);
    await (await pawl.acquire('x')).release();
    await pawl.close();
    server.child.kill('SIGTERM');
    expect(await server.ended).toMatchObject({
      code: 0,
      stderr: expect.stringContaining('noTracerProvider'),
    });
  });
});
