import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { buffer } from 'node:stream/consumers';
import { S3 } from '@aws-sdk/client-s3';
import { describe, expect, it, onTestFinished } from 'vitest';
import { s3Fence } from '../../src/fences/s3/index.ts';

/* Ceph, on which `s3.long.test.ts` runs, can't produce all of these responses. This server has one object. */
async function bucket() {
  const state = { object: undefined, etagPrefix: '', puts: 0 };
  const server = createServer(async (request, response) => {
    const [body, { headers, method }] = [await buffer(request), request];
    const fail = (status, code) => response.writeHead(status).end(`<Error><Code>${code}</Code></Error>`);
    const { object } = state;
    if (!request.url.startsWith('/reports/')) return fail(404, 'NoSuchBucket');
    if (method !== 'PUT' && object === undefined) return fail(404, 'NoSuchKey');
    if (method !== 'PUT')
      return response
        .writeHead(200, { ...object.kept, etag: state.etagPrefix + object.etag })
        .end(object.body);
    state.puts += 1;
    if (headers['if-none-match'] ? object : (headers['if-match'] ?? object?.etag) !== object?.etag)
      return fail(412, 'PreconditionFailed');
    if (Date.parse(headers['x-amz-object-lock-retain-until-date']) < Date.now())
      return fail(400, 'InvalidArgument');
    const kept = Object.fromEntries(
      Object.entries(headers).filter(([name]) => /^x-amz-(meta|object-lock)-/.test(name)),
    );
    state.object = { body, kept, etag: `"${createHash('md5').update(body).digest('hex')}"` };
    response.end();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const s3 = new S3({
    endpoint: `http://127.0.0.1:${server.address().port}`,
    region: 'us-east-1',
    forcePathStyle: true,
    credentials: { accessKeyId: 'pawl', secretAccessKey: 'pawl-test' },
  });
  onTestFinished(() => {
    s3.destroy();
    server.close();
  });
  return { s3, state, fence: s3Fence(s3, { bucket: 'reports' }) };
}

describe('the S3 fence', () => {
  const where = { Bucket: 'reports', Key: 'a' };
  const usage = { code: 'PAWL_FENCE_USAGE' };
  const locked = {
    ObjectLockLegalHoldStatus: 'ON',
    ObjectLockMode: 'COMPLIANCE',
    ObjectLockRetainUntilDate: new Date('2100-01-01'),
  };

  it("S8: raise keeps an object's retention and legal hold", async () => {
    const { s3, fence } = await bucket();
    await s3.putObject({ ...where, Body: '{}', ...locked });
    await fence.raise('a', 5n);
    expect(await s3.headObject(where)).toMatchObject({ ...locked, Metadata: { 'pawl-token': '5' } });
  });

  it('S8: raise works on an object whose retention has ended, and keeps its legal hold', async () => {
    const { s3, state, fence } = await bucket();
    await s3.putObject({ ...where, Body: '{}', ...locked });
    state.object.kept['x-amz-object-lock-retain-until-date'] = '2020-01-01T00:00:00Z';
    await fence.raise('a', 5n);
    expect(await s3.headObject(where)).toMatchObject({ ObjectLockLegalHoldStatus: 'ON' });
  });

  it('highest tells a missing bucket from a missing object', async () => {
    const { s3, fence } = await bucket();
    expect(await fence.highest('a')).toBeUndefined();
    await expect(s3Fence(s3, { bucket: 'reprots' }).highest('a')).rejects.toMatchObject({
      name: 'NoSuchBucket',
    });
  });

  it('refuses a weak ETag before it uploads anything', async () => {
    const { s3, state, fence } = await bucket();
    await s3.putObject({ ...where, Body: '{}' });
    state.etagPrefix = 'W/';
    await expect(fence.write('a', 5n, 'new')).rejects.toMatchObject(usage);
    expect(state.puts).toBe(1);
  });

  it("refuses a customer's encryption key, which would hide the token from the next write", async () => {
    const { state, fence } = await bucket();
    const options = { SSECustomerAlgorithm: 'AES256', SSECustomerKey: 'k'.repeat(32) };
    await expect(fence.write('a', 5n, 'new', options)).rejects.toMatchObject(usage);
    expect(state.puts).toBe(0);
  });
});
