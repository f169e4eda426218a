import { createServer } from 'node:http';
import { MongoClient } from 'mongodb';
import { describe, expect, it, onTestFinished } from 'vitest';
import { handleOf } from '../../src/adapters/list.ts';
import { commitFailure } from '../../src/database/commit-failure.ts';
import { httpResource } from '../../src/fences/conditional/index.ts';
import { dynamodbFence } from '../../src/fences/dynamodb/index.ts';
import { nodeFence } from '../../src/fences/http/index.ts';
import { s3Fence } from '../../src/fences/s3/index.ts';
import { warningsOf } from '../support/warnings.ts';

const unproven = expect.objectContaining({ code: 'PAWL_FENCE_USAGE' });

async function serve(handler): Promise<string> {
  const server = createServer(handler);
  await new Promise((resolve) => server.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => server.close().closeAllConnections());
  return `http://127.0.0.1:${server.address().port}`;
}

// Version 2 of the AWS SDK returns a request, and sends nothing until its `promise` is called.
describe.each([
  ['undefined', undefined],
  ['null', null],
  ['{}', {}],
  ['an unsent request', { promise: () => {}, send: () => {} }],
])('an AWS client that returns %s instead of a response', (_, answer) => {
  const nothing = async () => answer;

  it('S7, S8: makes the DynamoDB fence throw instead of assuming success', async () => {
    const fence = dynamodbFence({ put: nothing, update: nothing, get: nothing }, { table: 't', key: ['id'] });
    await expect(fence.raise('a', 1n, { id: 1 })).rejects.toThrow(unproven);
    await expect(fence.put('a', 1n, { Item: { id: 1 } })).rejects.toThrow(unproven);
  });

  it('S7, S8: makes the S3 fence throw instead of assuming success', async () => {
    const missing = () => Promise.reject({ $metadata: { httpStatusCode: 404 } });
    const fence = s3Fence({ headObject: missing, getObject: missing, putObject: nothing }, { bucket: 'b' });
    await expect(fence.raise('a', 1n)).rejects.toThrow('a response from S3');
    await expect(fence.write('a', 1n, 'text')).rejects.toThrow('a response from S3');
  });
});

describe('HTTP', () => {
  it("S7: responds with 503 if the store's raise returns false", async () => {
    const options = { store: { raise: () => false }, resource: () => 'a' };
    const url = await serve(nodeFence(options, (_, response) => response.end()));
    expect((await fetch(url, { headers: { 'Fencing-Token': '1' } })).status).toBe(503);
  });

  it('C5: a conditional write treats 202 and 303 as an unknown outcome', async () => {
    const written = [];
    const url = await serve((request, response) => {
      const status = Number(request.url.slice(1));
      if (status === 200 && request.method === 'PUT') written.push(status);
      response.writeHead(status, { Location: '/200' }).end();
    });
    const write = (status: number) => httpResource(`${url}/${status}`).writeIf({ body: 'a' }, '"1"');
    for (const status of [202, 303])
      await expect(write(status)).rejects.toMatchObject({ code: 'PAWL_WRITE_UNKNOWN' });
    expect(written).toEqual([]);
  });
});

it.each([
  [{ code: 'CR_SERVER_LOST', errno: 2013 }, 'PAWL_WRITE_UNKNOWN'],
  [{ code: '40003' }, 'PAWL_WRITE_UNKNOWN'],
  [{ code: '40001' }, '40001'],
  [{ code: 'ER_LOCK_DEADLOCK', errno: 1213 }, 'ER_LOCK_DEADLOCK'],
])('C5: the commit error %j is reported as %s', (fields, code) => {
  expect(commitFailure('a', Object.assign(new Error('failed'), fields))).toMatchObject({ code });
});

it('an unknown major version of the driver mongodb gets a warning', async () => {
  const warnings = warningsOf('PAWL_UNKNOWN_VERSION');
  // It never connects.
  const client = new MongoClient('mongodb://127.0.0.1');
  const { driver } = await client.options.metadata;
  expect(driver.version).toMatch(/^8\./);
  driver.version = '99.0.0';
  handleOf(client);
  await expect.poll(() => warnings[0]).toMatch(/mongodb up to version 8.*version 99/);
});
