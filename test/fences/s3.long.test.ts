import { GetObjectCommand, HeadObjectCommand, PutObjectCommand, S3, S3Client } from '@aws-sdk/client-s3';
import * as fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type S3Like, s3Fence } from '../../src/fences/s3/index.ts';
import { PREVIOUS } from '../releases/release.ts';
import { CEPH_KEY, CephServer, haveCeph } from '../support/servers/ceph-server.ts';
import { runDocumented } from '../support/servers/server-tools.ts';
import { fencedValue } from './fenced-value.ts';
import { pausedHolderTests } from './pauses.ts';

const bucket = 'fenced';
const stale = expect.objectContaining({ code: 'PAWL_STALE_TOKEN' });
const usage = expect.objectContaining({ code: 'PAWL_FENCE_USAGE' });
const text = (body: Uint8Array | undefined) => body && Buffer.from(body).toString();

/* The server is Ceph's gateway, which supports conditions. Tests cannot use S3 itself. */
describe.skipIf(!haveCeph())("the fence in S3, tested on Ceph's gateway", () => {
  const server = new CephServer();
  const clients: S3[] = [];
  let s3: S3;
  let made = 0;

  const connect = () => {
    const client = new S3({
      endpoint: server.endpoint,
      region: 'us-east-1',
      forcePathStyle: true,
      credentials: CEPH_KEY,
    });
    clients.push(client);
    return client;
  };
  const newKey = () => {
    made += 1;
    return `object-${made}`;
  };
  const put = (key: string, body: string, more = {}) =>
    s3.putObject({ Bucket: bucket, Key: key, Body: body, ...more });
  const raw = async (key: string) =>
    (await s3.getObject({ Bucket: bucket, Key: key })).Body?.transformToString();

  beforeAll(async () => {
    await server.start();
    s3 = connect();
    for (const name of [bucket, 'paused', 'reports']) await s3.createBucket({ Bucket: name });
  }, 120_000);
  afterAll(async () => {
    for (const client of clients) client.destroy();
    await server.stop();
  });

  fencedValue(async () => {
    const key = newKey();
    const fence = s3Fence(s3, { bucket });
    return {
      raise: (bearer) => fence.raise(key, bearer),
      write: (bearer, value) => fence.write(key, bearer, `${value}`),
      read: async () => Number(text((await fence.read(key))?.body) ?? 0),
    };
  });

  pausedHolderTests('s3', () => ({
    address: server.endpoint,
    balance: async () => Number(text((await s3Fence(s3, { bucket: 'paused' }).read('account:0'))?.body)),
    reset: async () => {
      await s3.putObject({ Bucket: 'paused', Key: 'account:0', Body: '100' });
    },
  }));

  it('runs the sample program from the docs', async () => {
    const environment = {
      AWS_ENDPOINT_URL: server.endpoint,
      AWS_REGION: 'us-east-1',
      AWS_ACCESS_KEY_ID: CEPH_KEY.accessKeyId,
      AWS_SECRET_ACCESS_KEY: CEPH_KEY.secretAccessKey,
    };
    expect(runDocumented('s3', environment, 'fences')).toBe('{"count":1}, honoured 7\n');
  });

  it('S7: keeps the content, headers and metadata of an object that it fences for the first time', async () => {
    const key = newKey();
    await put(key, '{"paid":true}', {
      ContentType: 'application/json',
      CacheControl: 'no-store',
      Metadata: { made: 'by hand' },
    });
    const fence = s3Fence(s3, { bucket });
    expect(await fence.read(key)).toMatchObject({ token: undefined });
    expect(await fence.highest(key)).toBeUndefined();
    await fence.raise(key, 7n);
    await fence.raise(key, 8n);
    await expect(fence.write(key, 7n, 'late')).rejects.toThrow(stale);
    const head = await s3.headObject({ Bucket: bucket, Key: key });
    expect(head).toMatchObject({ ContentType: 'application/json', CacheControl: 'no-store' });
    expect(head.Metadata).toMatchObject({ made: 'by hand' });
    const content = await fence.read(key);
    expect(content?.token).toBe(8n);
    expect(text(content?.body)).toBe('{"paid":true}');
    // A program without the fence can still read the object.
    expect(JSON.parse((await raw(key)) ?? '')).toEqual({ paid: true });
  });

  it('S8: raises the fence of a missing object, which still reads as missing', async () => {
    const key = newKey();
    const fence = s3Fence(s3, { bucket });
    expect(await fence.read(key)).toBeUndefined();
    await fence.raise(key, 5n);
    await fence.raise(key, 6n);
    expect(await fence.read(key)).toBeUndefined();
    expect(await fence.highest(key)).toBe(6n);
    await expect(fence.write(key, 5n, 'late')).rejects.toThrow(stale);
    await fence.write(key, 6n, '');
    expect(text((await fence.read(key))?.body)).toBe('');
  });

  it('S7: rejects a late write even if the content has changed back to what its writer saw', async () => {
    const key = newKey();
    const fence = s3Fence(s3, { bucket });
    await fence.write(key, 5n, 'same');
    const looked = Promise.withResolvers<void>();
    const goOn = Promise.withResolvers<void>();
    let stops = false;
    // This fence stops between its read and its conditional write, like a paused process.
    const slow = s3Fence(
      {
        headObject: (input) => s3.headObject(input),
        getObject: (input) => s3.getObject(input),
        putObject: async (input) => {
          if (stops) {
            stops = false;
            looked.resolve();
            await goOn.promise;
          }
          return s3.putObject(input);
        },
      },
      { bucket },
    );
    // From these writes, the fence learns what the server's ETags look like.
    const other = newKey();
    for (const token of [1n, 2n]) await slow.write(other, token, '');
    stops = true;
    const late = slow.write(key, 5n, 'late');
    await looked.promise;
    await fence.raise(key, 6n);
    await fence.write(key, 6n, 'other');
    await fence.write(key, 6n, 'same');
    goOn.resolve();
    await expect(late).rejects.toThrow(stale);
    expect(text((await fence.read(key))?.body)).toBe('same');
  });

  it('S7, S8: never shows a reader a lower token after a higher one, with random concurrent writers', async () => {
    const step = fc.record({ token: fc.bigInt({ min: 1n, max: 6n }), writes: fc.boolean() });
    const writers = fc.array(fc.array(step, { minLength: 1, maxLength: 4 }), { minLength: 2, maxLength: 4 });
    await fc.assert(
      fc.property(writers, async (programs) => {
        const key = newKey();
        const fence = s3Fence(s3, { bucket, attempts: 100 });
        // The highest token that the fence has accepted. After that, the fence must refuse all lower tokens.
        let honoured = 0n;
        const run = async (steps: (typeof programs)[number]) => {
          for (const { token, writes } of steps) {
            const before = honoured;
            try {
              if (writes) await fence.write(key, token, `${token}`);
              else await fence.raise(key, token);
            } catch (error) {
              // Ceph sometimes answers a failed condition with 500. Then the outcome is unknown.
              expect(['PAWL_STALE_TOKEN', 'PAWL_WRITE_UNKNOWN']).toContain((error as { code: unknown }).code);
              continue;
            }
            expect(token).toBeGreaterThanOrEqual(before);
            if (token > honoured) honoured = token;
          }
        };
        let done = false;
        const seen: bigint[] = [];
        const contents: bigint[] = [];
        const reader = async () => {
          while (!done) {
            const highest = await fence.highest(key);
            if (highest !== undefined) seen.push(highest);
            const content = await fence.read(key);
            if (content !== undefined) contents.push(BigInt(text(content.body) ?? ''));
          }
        };
        const reading = reader();
        await Promise.all(programs.map(run));
        done = true;
        await reading;
        for (const tokens of [seen, contents])
          expect(tokens).toEqual(tokens.toSorted((a, b) => Number(a - b)));
        expect(await fence.highest(key)).toBe(honoured);
      }),
      { numRuns: 15 },
    );
  }, 120_000);

  describe('when the response to a write is lost', () => {
    /** A fence whose connection is cut after its next write, so that the driver sends it again. */
    const cut = async (key: string, afterwards: () => Promise<unknown> = async () => {}) => {
      const client = connect();
      const fence = s3Fence(client, { bucket });
      // From this write, the fence learns what the server's ETags look like.
      await fence.write(newKey(), 1n, '1');
      await fence.raise(`object-${made}`, 2n);
      const { requestHandler } = client.config;
      const handle = requestHandler.handle.bind(requestHandler);
      let isCut = false;
      requestHandler.handle = async (request, options) => {
        const answer = await handle(request, options);
        if (request.method !== 'PUT' || isCut) return answer;
        isCut = true;
        expect(answer.response.statusCode).toBe(200);
        expect((await s3.headObject({ Bucket: bucket, Key: key })).Metadata?.['pawl-token']).toBe('4');
        await afterwards();
        throw Object.assign(new Error('socket hang up'), { code: 'ECONNRESET', name: 'TimeoutError' });
      };
      return { fence, wasCut: () => isCut };
    };

    it.each([[undefined], ['before']])(
      'S7: the retry recognizes that its write succeeded (previous content: %s)',
      async (before) => {
        const key = newKey();
        const other = s3Fence(s3, { bucket });
        if (before !== undefined) await other.write(key, 3n, before);
        const { fence, wasCut } = await cut(key);
        await fence.write(key, 4n, 'mine');
        expect(wasCut()).toBe(true);
        expect(text((await other.read(key))?.body)).toBe('mine');
        const { Metadata } = await s3.headObject({ Bucket: bucket, Key: key });
        expect(Metadata?.['pawl-writes']?.split(' ')).toHaveLength(before === undefined ? 1 : 2);
      },
    );

    it("S7: the retry recognizes its write even after later writes, and doesn't overwrite them", async () => {
      const key = newKey();
      const other = s3Fence(s3, { bucket });
      await other.write(key, 4n, 'before');
      const { fence, wasCut } = await cut(key, async () => {
        await other.write(key, 5n, 'theirs');
        await other.write(key, 5n, 'theirs, too');
      });
      await fence.write(key, 4n, 'mine');
      expect(wasCut()).toBe(true);
      expect(text((await other.read(key))?.body)).toBe('theirs, too');
    });

    it('S7: the retry throws PAWL_WRITE_UNKNOWN if there have been too many writes since', async () => {
      const key = newKey();
      const other = s3Fence(s3, { bucket });
      await other.write(key, 4n, 'before');
      const { fence } = await cut(key, async () => {
        for (let i = 0; i < 8; i += 1) await other.write(key, 5n, `${i}`);
      });
      await expect(fence.write(key, 4n, 'mine')).rejects.toMatchObject({
        code: 'PAWL_WRITE_UNKNOWN',
        outcome: 'indefinite',
        resource: key,
      });
      expect(text((await other.read(key))?.body)).toBe('7');
    });
  });

  it.each(['IfMatch', 'IfNoneMatch'])('S7: confirms no write while a server ignores %s', async (ignored) => {
    const careless: S3Like = {
      headObject: (input) => s3.headObject(input),
      getObject: (input) => s3.getObject(input),
      putObject: (input) => s3.putObject({ ...input, [ignored]: undefined }),
    };
    const fence = s3Fence(careless, { bucket });
    const isRejected = () => expect(fence.write(newKey(), 1n, 'x')).rejects.toThrow(`ignored ${ignored}`);
    await Promise.all([isRejected(), isRejected()]);
    await isRejected();
  });

  it('S7: throws if the content or the stored token was changed outside the fence', async () => {
    const key = newKey();
    const fence = s3Fence(s3, { bucket });
    await fence.write(key, 3n, 'x');
    const { Metadata } = await s3.headObject({ Bucket: bucket, Key: key });
    await put(key, 'edited', { Metadata });
    await expect(fence.read(key)).rejects.toThrow(usage);
    await fence.write(key, 3n, 'y');
    expect(text((await fence.read(key))?.body)).toBe('y');
    await put(key, 'x', { Metadata: { 'pawl-token': 'seven' } });
    await expect(fence.raise(key, 9n)).rejects.toThrow(usage);
  });

  it('S7: rejects an unsigned token that exceeds maxJump', async () => {
    const key = newKey();
    const fence = s3Fence(s3, { bucket, maxJump: 100n });
    await expect(fence.write(key, 101n, 'x')).rejects.toMatchObject({ code: 'PAWL_TOKEN_JUMP' });
    await fence.raise(key, 100n);
    await expect(fence.raise(key, 201n)).rejects.toMatchObject({ code: 'PAWL_TOKEN_JUMP', highest: 100n });
    await fence.write(key, 200n, 'x');
  });

  it('accepts a wrapper around S3Client', async () => {
    const client = new S3Client({
      endpoint: server.endpoint,
      region: 'us-east-1',
      forcePathStyle: true,
      credentials: CEPH_KEY,
    });
    const fence = s3Fence(
      {
        headObject: (input) => client.send(new HeadObjectCommand(input)),
        getObject: (input) => client.send(new GetObjectCommand(input)),
        putObject: (input) => client.send(new PutObjectCommand(input)),
      },
      { bucket },
    );
    const key = newKey();
    await fence.write(key, 2n, new Uint8Array([0, 255, 9, 32, 10]));
    await expect(fence.write(key, 1n, 'late')).rejects.toThrow(stale);
    expect([...((await fence.read(key))?.body ?? [])]).toEqual([0, 255, 9, 32, 10]);
    client.destroy();
  });

  it('throws a usage error for invalid content, reserved parameters, and an invalid client or option', async () => {
    const key = newKey();
    const fence = s3Fence(s3, { bucket });
    await expect(fence.write(key, 1n, 5 as unknown as string)).rejects.toThrow(usage);
    await expect(fence.write(key, 1n, 'x', { IfMatch: '*' })).rejects.toThrow(usage);
    await expect(fence.write(key, 1n, 'x', { Metadata: { 'Pawl-Token': '1' } })).rejects.toThrow(usage);
    await expect(fence.raise('', 1n)).rejects.toThrow(usage);
    expect(() => s3Fence({} as S3Like, { bucket })).toThrow(usage);
    expect(() => s3Fence(s3, { bucket: '' })).toThrow(usage);
    expect(() => s3Fence(s3, { bucket, attempts: 0 })).toThrow(usage);
    expect(await fence.highest(key)).toBeUndefined();
    await expect(s3Fence(s3, { bucket: 'no-such-bucket' }).write(key, 1n, 'x')).rejects.toMatchObject({
      name: 'NoSuchBucket',
    });
  });

  it("S7: creates a missing object whose read returns 403, but never replaces an existing one that it can't read", async () => {
    // Ceph answers 404 to the owner of a bucket. This client gets the answers of S3 to an account without `s3:ListBucket`.
    const denied = Object.assign(new Error('Access Denied'), {
      $metadata: { httpStatusCode: 403, attempts: 1 },
    });
    const hiding = (isHidden: (status?: number) => boolean): S3Like => {
      const hide = (answer) =>
        answer.then(
          (found) => (isHidden() ? Promise.reject(denied) : found),
          (error) => Promise.reject(isHidden(error.$metadata.httpStatusCode) ? denied : error),
        );
      return {
        headObject: (input) => hide(s3.headObject(input)),
        getObject: (input) => hide(s3.getObject(input)),
        putObject: (input) => s3.putObject(input),
      };
    };
    const [one, other] = [newKey(), newKey()];
    const fence = s3Fence(
      hiding((status) => status === 404),
      { bucket },
    );
    await fence.raise(one, 5n);
    await fence.write(other, 5n, 'kept');
    await expect(fence.write(one, 4n, 'late')).rejects.toThrow(stale);
    await expect(
      s3Fence(
        hiding(() => true),
        { bucket },
      ).write(other, 4n, 'late'),
    ).rejects.toBe(denied);
    expect(text((await fence.read(other))?.body)).toBe('kept');
  });

  it('U3: shares an object with the previous release, and rejects a newer format', async () => {
    const key = newKey();
    const [fence, old] = [
      s3Fence(s3, { bucket }),
      (await PREVIOUS.load('pawl/fences/s3')).s3Fence(s3, { bucket }),
    ];
    await fence.write(key, 5n, 'new');
    await expect(old.write(key, 4n, 'late')).rejects.toThrow(stale);
    await old.raise(key, 6n);
    await expect(fence.write(key, 5n, 'late')).rejects.toThrow(stale);
    await put(key, 'x', { Metadata: { 'pawl-layout': '2.0' } });
    await expect(fence.write(key, 9n, 'y')).rejects.toMatchObject({ code: 'PAWL_FENCE_VERSION' });
  });
});
