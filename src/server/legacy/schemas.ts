import * as k from '../../protocol/codecs.ts';
import type { Route } from '../http/routes.ts';

/** Schemas that the OpenAPI document of release 4c317ed named. Generated clients have types of these names. */
export function oldSchemas(routes: readonly Route[]): Record<string, object> {
  const { name: _, ...body } = routes.find(({ path }) => path.endsWith('/acquire'))?.fields ?? {};
  return {
    Acquire: { ...k.object(body).schema, deprecated: true },
    DurationMs: { ...k.duration().schema, deprecated: true },
  };
}
