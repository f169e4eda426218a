import { randomUUID } from 'node:crypto';
import type { S3Like } from '../../src/fences/s3/index.ts';

const failure = (httpStatusCode: number) =>
  Object.assign(new Error(`Status ${httpStatusCode}`), { $metadata: { httpStatusCode, attempts: 1 } });

/** A bucket that keeps its objects in `objects`, by key and as JSON, so that they can be saved. */
export function memoryS3(objects: Record<string, { ETag: string; Metadata: object; body: string }>): S3Like {
  async function getObject({ Key }) {
    if (objects[Key] === undefined) throw failure(404);
    const { body, ...head } = objects[Key];
    return { ...head, Body: { transformToByteArray: async () => Buffer.from(body, 'base64') } };
  }
  return {
    getObject,
    headObject: getObject,
    async putObject({ Key, Body, Metadata, IfMatch, IfNoneMatch }) {
      if ((IfNoneMatch && Key in objects) || (IfMatch && IfMatch !== objects[Key]?.ETag)) throw failure(412);
      objects[Key] = { ETag: `"${randomUUID()}"`, Metadata, body: Buffer.from(Body).toString('base64') };
      return { ETag: objects[Key].ETag };
    },
  };
}
