import { DynamoDBDocument } from '@aws-sdk/lib-dynamodb';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { dynamodbFence } from '../../src/fences/dynamodb/index.ts';
import { createTable, DynamodbServer, dynamodbClient } from '../support/servers/dynamodb-server.ts';

const server = new DynamodbServer();
const UNKNOWN = { code: 'PAWL_WRITE_UNKNOWN', outcome: 'indefinite' };
let items = 0;

beforeAll(async () => {
  await server.start();
  const db = dynamodbClient(server.endpoint);
  await createTable(db, 'account');
  db.destroy();
});
afterAll(() => server.stop());

/** What can happen to one attempt on its way. `send` delivers it to the server. */
const FAULTS = {
  async lost(send) {
    await send();
    throw Object.assign(new Error('socket hang up'), { code: 'ECONNRESET' });
  },
  async throttled() {
    const body = Buffer.from('{"__type":"com.amazonaws.dynamodb.v20120810#ThrottlingException"}');
    return { response: { statusCode: 400, headers: {}, body } };
  },
};

/** An item with a balance of 50, and a real client whose next attempts meet the faults in `next`. */
async function account() {
  const client = dynamodbClient(server.endpoint);
  onTestFinished(() => client.destroy());
  const { requestHandler } = client.config;
  const [handle, next] = [requestHandler.handle.bind(requestHandler), []];
  requestHandler.handle = (...args) => (FAULTS[next.shift()] ?? ((send) => send()))(() => handle(...args));
  const db = DynamoDBDocument.from(client);
  const fence = dynamodbFence(db, { table: 'account', key: ['id'] });
  const Key = { id: `item-${++items}` };
  await fence.put('a', 5n, { Item: { ...Key, balance: 50 } });
  const debit = (more = {}) =>
    fence.update('a', 5n, {
      Key,
      UpdateExpression: 'ADD balance :n',
      ExpressionAttributeValues: { ':n': -50 },
      ...more,
    });
  const debitIfCovered = () =>
    debit({
      ConditionExpression: 'balance >= :least',
      ExpressionAttributeValues: { ':n': -50, ':least': 50 },
    });
  const balance = async () =>
    (await db.get({ TableName: 'account', Key, ConsistentRead: true })).Item.balance;
  return { fence, Key, next, debit, debitIfCovered, balance };
}

describe("the DynamoDB fence with the SDK's own retries", () => {
  it("C5: doesn't report a saved write as rejected if its retry fails the user's condition", async () => {
    const { next, debitIfCovered, balance } = await account();
    next.push('lost');
    await expect(debitIfCovered()).rejects.toMatchObject(UNKNOWN);
    expect(await balance()).toBe(0);
    await expect(debitIfCovered()).rejects.toMatchObject({ name: 'ConditionalCheckFailedException' });
  });

  it.each([[['lost']], [['throttled', 'lost']], [['lost', 'throttled', 'throttled']]])(
    'C5: reports an unknown outcome after the attempts %j',
    async (faults) => {
      const { next, debit } = await account();
      next.push(...faults);
      await expect(debit()).rejects.toMatchObject(UNKNOWN);
    },
  );

  it('C5: keeps the true outcome after a retry for throttling', async () => {
    const { next, debitIfCovered, balance } = await account();
    next.push('throttled');
    await debitIfCovered();
    expect(await balance()).toBe(0);
    next.push('throttled');
    await expect(debitIfCovered()).rejects.toMatchObject({ name: 'ConditionalCheckFailedException' });
  });

  it('S8: raise succeeds after a lost response', async () => {
    const { fence, Key, next } = await account();
    next.push('lost');
    await fence.raise('a', 6n, Key);
    expect(await fence.highest(Key)).toBe(6n);
  });

  it('refuses a write for another table, and accepts the name of its own', async () => {
    const { fence, Key, debit, balance } = await account();
    const usage = { code: 'PAWL_FENCE_USAGE' };
    await expect(fence.put('a', 5n, { TableName: 'archive', Item: Key })).rejects.toMatchObject(usage);
    await expect(debit({ TableName: 'archive' })).rejects.toMatchObject(usage);
    await debit({ TableName: 'account' });
    expect(await balance()).toBe(0);
  });
});
