import { failureOf, isResponse } from '../../adapters/aws-failure.ts';
import { hadUnansweredAttempt, isRejection, watchAttempts } from '../../adapters/aws-retries.ts';
import {
  type DynamodbDocumentLike,
  type DynamodbInput,
  type DynamodbLike,
  type DynamodbPut,
  type DynamodbUpdate,
  type DynamodbWritten,
  driverOf,
} from '../../adapters/dynamodb.ts';
import { checkLayout, FORMAT as KNOWN_FORMAT, unreadableState } from '../../database/layout.ts';
import { checkResource } from '../../database/resource-name.ts';
import { FenceUsageError, TokenJumpError, WriteUnknownError } from '../../errors/fence-errors.ts';
import type { Token } from '../../tokens/token.ts';
import { type Bearer, type BearerRules, type Claim, checkRules, claimOf, rejection } from '../bearer.ts';
import { unconfirmedResponse } from '../proof.ts';
import { DIGITS, parseSortable, sortable } from '../sortable-token.ts';

type Item = Readonly<Record<string, unknown>>;

/** Options for `dynamodbFence`. */
export interface DynamodbFenceOptions extends BearerRules {
  /** The table that contains the fenced items. */
  readonly table: string;
  /** The attributes of the table's primary key: the partition key, and the sort key if the table has one. */
  readonly key: readonly string[];
  /** The attribute that stores the highest accepted token, as a string of 19 digits. Default: `pawl_token`. */
  readonly attribute?: string | undefined;
}

/**
 * A fence for each item in a table. Each item stores its own highest accepted token, so a single conditional write both checks
 * the token and changes the item.
 */
export interface DynamodbFence {
  /**
   * Stores the token, so that the fence rejects lower tokens from then on. Call this before you first read the item, so that no
   * earlier holder can write after your read. If the item doesn't exist, it is created with only the key and the token.
   *
   * @throws StaleTokenError if the fence has already accepted a higher token.
   * @throws MissingTokenError, InvalidTokenError, InvalidSequencerError or TokenJumpError if the token is missing or fails
   *   validation.
   * @throws WriteUnknownError if a response was lost, and DynamoDB rejected the SDK's retry.
   * @throws any error from the driver, in which case the token may or may not have been stored.
   */
  raise(resource: string, bearer: Bearer, key: Item): Promise<void>;
  /**
   * Changes the item with `UpdateItem`, unless it has accepted a higher token. Without an `UpdateExpression`, only the token is
   * stored.
   *
   * @throws the same errors as {@link raise}.
   * @throws WriteUnknownError if the SDK has retried the write after a lost response, even with success. The first attempt may
   *   have been saved too, or may still arrive.
   * @throws FenceUsageError if `input` names another table.
   * @throws the driver's `ConditionalCheckFailedException` if your own `ConditionExpression` fails.
   */
  update(resource: string, bearer: Bearer, input: DynamodbUpdate): Promise<DynamodbWritten>;
  /**
   * Replaces the item with `PutItem`, unless it has accepted a higher token. To delete an item's data, put an item that contains
   * only the key. Don't use `DeleteItem`, because that would also delete the stored token.
   *
   * @throws the same errors as {@link update}.
   */
  put(resource: string, bearer: Bearer, input: DynamodbPut): Promise<DynamodbWritten>;
  /** Returns the highest token that the item has accepted, or `undefined` if there is none. */
  highest(key: Item): Promise<Token | undefined>;
}

/**
 * Creates a fence for the items in a DynamoDB table.
 *
 * @param client a `DynamoDB` from `@aws-sdk/client-dynamodb`, or a `DynamoDBDocument` from `@aws-sdk/lib-dynamodb`. If you have a
 *   `DynamoDBClient`, see {@link DynamodbLike}.
 * @throws FenceUsageError if an option is invalid.
 */
export function dynamodbFence(
  client: DynamodbLike | DynamodbDocumentLike,
  options: DynamodbFenceOptions,
): DynamodbFence {
  const { table, key: keyNames, attribute = 'pawl_token', ...rules } = options;
  checkRules(options, { table: 1, key: 1, attribute: 1 });
  const driver = driverOf(client);
  if (driver === undefined) {
    throw new FenceUsageError(
      'dynamodb',
      'A fence in DynamoDB needs a DynamoDB of @aws-sdk/client-dynamodb or a DynamoDBDocument of @aws-sdk/lib-dynamodb.',
    );
  }
  if (typeof table !== 'string' || table === '' || typeof attribute !== 'string' || attribute === '') {
    throw new FenceUsageError('dynamodb', 'A fence in DynamoDB needs the names of a table and an attribute.');
  }
  if (
    !Array.isArray(keyNames) ||
    keyNames.length < 1 ||
    keyNames.length > 2 ||
    keyNames.includes(attribute)
  ) {
    throw new FenceUsageError(
      'dynamodb',
      'The key of a table must be one or two attributes, without the attribute of the token.',
    );
  }

  watchAttempts(client);

  // The current layout never writes the layout attribute, so that the user's items only gain one attribute.
  const names = { [ATTRIBUTE]: attribute, [LAYOUT]: `${attribute}_layout` };

  const keyIn = (resource: string, item: Item | undefined): Item => {
    const missing = keyNames.find((name) => item?.[name] === undefined);
    if (item === undefined || missing !== undefined) {
      throw new FenceUsageError(
        resource,
        `The key of "${resource}" has no attribute "${missing ?? keyNames}".`,
      );
    }
    return Object.fromEntries(keyNames.map((name) => [name, item[name]]));
  };

  const highest = async (key: Item): Promise<Token | undefined> => {
    const found = await driver.get({
      TableName: table,
      Key: key,
      ConsistentRead: true,
      ProjectionExpression: `${ATTRIBUTE}, ${LAYOUT}`,
      ExpressionAttributeNames: names,
    });
    if (typeof found !== 'object' || found === null)
      throw unconfirmedResponse(table, 'DynamoDB', 'indefinite');
    const { Item: item } = found;
    const where = (name: string) => `The attribute "${name}" of ${JSON.stringify(key)} in ${table}`;
    const layout = item?.[names[LAYOUT]];
    if (layout !== undefined) checkLayout(table, driver.textOf(layout), where(names[LAYOUT]));
    const value = item?.[attribute];
    if (value === undefined) return undefined;
    const token = parseSortable(driver.textOf(value));
    if (token === undefined) throw unreadableState(table, where(attribute));
    return token;
  };

  /** Adds the check of the token to a write. */
  const fenced = (resource: string, claim: Claim, input: DynamodbInput): DynamodbInput => {
    if ((input.TableName ?? table) !== table)
      throw new FenceUsageError(
        resource,
        `This fence protects the table "${table}", but the write to "${resource}" names another. Create a fence for each table.`,
      );
    return {
      ...input,
      TableName: table,
      ConditionExpression: conditionOf(claim, input.ConditionExpression),
      ExpressionAttributeNames: { ...input.ExpressionAttributeNames, ...names },
      ExpressionAttributeValues: {
        ...input.ExpressionAttributeValues,
        [TOKEN]: driver.text(sortable(claim.token)),
        [MIN_HIGHEST]: driver.text(sortable(claim.minHighest > 0n ? claim.minHighest : 1n)),
        [LENGTH]: driver.number(DIGITS),
        [FORMAT]: driver.text(`${KNOWN_FORMAT}.`),
      },
    };
  };

  /**
   * Awaits a write. If its condition failed, rereads the item's token to find out why, which works because that token only
   * increases.
   */
  const awaitWrite = async <T>(
    resource: string,
    claim: Claim,
    key: Item,
    write: DynamodbInput,
    request: DynamodbInput,
    done: Promise<T>,
  ): Promise<T> => {
    let response: T;
    try {
      response = await done;
    } catch (error) {
      if (isRejection(error) && hadUnansweredAttempt(request, error))
        throw new WriteUnknownError(resource, error);
      if (failureOf(error).name !== 'ConditionalCheckFailedException') throw error;
      const storedToken = await highest(key);
      const rejected = rejection(resource, claim, storedToken);
      if (rejected !== undefined) throw rejected;
      // The write had no condition of its own, so `maxJump` was the reason. Since then, another holder has raised the stored
      // token.
      if (write.ConditionExpression === undefined && claim.minHighest > 0n) {
        throw new TokenJumpError(resource, claim.token, storedToken);
      }
      throw error;
    }
    // Storing only the token is harmless, however often and however late it happens.
    const changesData = write.Item !== undefined || write.UpdateExpression !== undefined;
    if (changesData && isResponse(response) && hadUnansweredAttempt(request, response))
      throw new WriteUnknownError(
        resource,
        new Error('the AWS SDK then sent it again, so it may be saved twice'),
      );
    // A wrapper may drop the response. In that case, we verify that the item has our token.
    if (isResponse(response) || (await highest(key)) === claim.token) return response;
    throw unconfirmedResponse(resource, 'DynamoDB', 'indefinite');
  };

  const update: DynamodbFence['update'] = async (resource, bearer, input) => {
    checkResource(resource);
    const claim = claimOf(resource, bearer, rules);
    const { Key, UpdateExpression } = input;
    const key = keyIn(resource, Key);
    const request = {
      ...fenced(resource, claim, input),
      Key: key,
      UpdateExpression: settingToken(UpdateExpression),
    };
    return awaitWrite(resource, claim, key, input, request, driver.update(request));
  };

  const put: DynamodbFence['put'] = async (resource, bearer, input) => {
    checkResource(resource);
    const claim = claimOf(resource, bearer, rules);
    const { Item: item } = input;
    const key = keyIn(resource, item);
    const written = { ...item, [attribute]: driver.text(sortable(claim.token)) };
    const request = { ...fenced(resource, claim, input), Item: written };
    return awaitWrite(resource, claim, key, input, request, driver.put(request));
  };

  return {
    raise: async (resource, bearer, key) => {
      await update(resource, bearer, { Key: key });
    },
    update,
    put,
    highest: async (key) => highest(keyIn(table, key)),
  };
}

/* The fence adds these names to your expressions. Do not use them yourself. */
const ATTRIBUTE = '#pawlToken';
const LAYOUT = '#pawlLayout';
const TOKEN = ':pawlToken';
const MIN_HIGHEST = ':pawlFloor';
const LENGTH = ':pawlLength';
const FORMAT = ':pawlFormat';

function conditionOf({ minHighest }: Claim, userCondition: string | undefined): string {
  const inRange = `size(${ATTRIBUTE}) = ${LENGTH} AND ${ATTRIBUTE} BETWEEN ${MIN_HIGHEST} AND ${TOKEN}`;
  const token = minHighest > 0n ? inRange : `attribute_not_exists(${ATTRIBUTE}) OR (${inRange})`;
  const fence = `(${token}) AND (attribute_not_exists(${LAYOUT}) OR begins_with(${LAYOUT}, ${FORMAT}))`;
  return userCondition === undefined ? fence : `${parenthesize(userCondition.trim())} AND ${fence}`;
}

/**
 * Wraps a condition in parentheses unless it already has them, because DynamoDB rejects double ones. Expressions have no string
 * literals to skip.
 */
function parenthesize(condition: string): string {
  let depth = 0;
  for (const char of condition.slice(0, -1)) {
    if (char === '(') depth += 1;
    if (char === ')') depth -= 1;
    if (depth === 0) return `(${condition})`;
  }
  return condition;
}

/** Adds the token to an update expression. An expression can have only one SET, so the token goes into an existing SET. */
function settingToken(update = ''): string {
  const set = `SET ${ATTRIBUTE} = ${TOKEN}`;
  const withSet = update.replace(/(^|\s)SET\s/i, `$1${set}, `);
  return withSet === update ? `${set} ${update}`.trimEnd() : withSet;
}
