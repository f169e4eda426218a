import { failureOf } from './aws-failure.ts';

/*
 * The AWS SDK retries by itself, and only reports how many attempts it made. A retry after throttling is routine and harmless,
 * but after a lost response, the first attempt may have written, or may still arrive. A middleware tells the two apart.
 */

interface Request {
  readonly ExpressionAttributeNames?: object | undefined;
}

type Handler = (args: { readonly input: Request }) => Promise<unknown>;

interface SdkClient {
  readonly middlewareStack?: { add?(middleware: (next: Handler) => Handler, options: object): void };
}

/**
 * How many attempts of a write DynamoDB has rejected. The document client copies a request, but not its attribute names, so
 * those identify it.
 */
const rejections = new WeakMap<object, number>();

/** Lets {@link hadUnansweredAttempt} see each attempt of this client. Does nothing for a user's wrapper. */
export function watchAttempts(client: object): void {
  const count = (next: Handler): Handler => {
    return (args) =>
      next(args).catch((error) => {
        const names = args.input.ExpressionAttributeNames;
        if (names !== undefined && isRejection(error))
          rejections.set(names, (rejections.get(names) ?? 0) + 1);
        throw error;
      });
  };
  // With a low priority, it runs inside the SDK's retry loop.
  const place = { step: 'finalizeRequest', priority: 'low', name: 'pawlAttempts', override: true };
  (client as SdkClient).middlewareStack?.add?.(count, place);
}

/**
 * Whether the SDK has retried a request without knowing what became of an earlier attempt.
 *
 * @param outcome the response or the error of the last attempt
 */
export function hadUnansweredAttempt(
  { ExpressionAttributeNames: names = {} }: Request,
  outcome: unknown,
): boolean {
  const rejected = rejections.get(names) ?? 0;
  return failureOf(outcome).attempts > (isRejection(outcome) ? Math.max(rejected, 1) : rejected + 1);
}

/** Whether the server has responded that it didn't carry out the request. */
export function isRejection(outcome: unknown): boolean {
  const { status = 0 } = failureOf(outcome);
  return status >= 400 && status < 500;
}
