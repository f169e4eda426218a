import { once, onceStore } from 'pawl/fences/once';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { havePostgres } from '../support/servers/postgres-server.ts';
import { databaseFor, loadSample } from './guide-sample.ts';

const page = 'docs/reference/once.md';
const KEY = '0b9f6c1e-52a7-4d3b-8c40-7e1d2a9f5b66';

/** Two instances of the sample, which share a database and a provider. */
async function startInstances(replace = {}) {
  const { url } = await databaseFor(page);
  const charge = vi.fn(async (customer, { amount }, _options) => ({ customer, amount }));
  async function start() {
    const store = onceStore(url);
    onTestFinished(() => store.close());
    const scope = { once, store, payments: { charge } };
    const handlePayment = await loadSample({ page, declares: 'function handlePayment', replace }, scope);
    /** @returns the body of a success, and otherwise the status */
    return async ({ customer = 1, amount = 100, headers = { 'Idempotency-Key': KEY } as object } = {}) => {
      const request = new Request('http://shop.example/payments', { headers: { ...headers } });
      const response = await handlePayment(request, customer, { amount });
      return response.ok ? response.json() : response.status;
    };
  }
  return { charge, first: await start(), second: await start() };
}

describe.skipIf(!havePostgres())('a request with an Idempotency-Key (docs/reference/once.md)', () => {
  const paid = { customer: 1, amount: 100 };

  it('O2: gets the first result if it is repeated, and pays again with a new key', async () => {
    const { charge, first, second } = await startInstances();
    expect([await first(), await second()]).toEqual([paid, paid]);
    expect(charge).toHaveBeenCalledOnce();
    expect(await second({ headers: { 'Idempotency-Key': crypto.randomUUID() } })).toEqual(paid);
    expect(charge).toHaveBeenCalledTimes(2);
  });

  it('gets a 409 while the first one is running, and its result afterwards', async () => {
    const { charge, first, second } = await startInstances();
    let concurrent: unknown;
    charge.mockImplementationOnce(async () => {
      concurrent = [await second(), await second({ amount: 200 })];
      return paid;
    });
    expect([await first(), concurrent, await second()]).toEqual([paid, [409, 422], paid]);
    expect(charge).toHaveBeenCalledOnce();
  });

  it.each([
    ['gets a 422 for another body', {}, 422],
    ["would get the first body's result without input", { ', input: body': '' }, paid],
  ])('%s', async (_, replace, response) => {
    const { charge, first, second } = await startInstances(replace);
    expect([await first(), await second({ amount: 200 })]).toEqual([paid, response]);
    expect(charge).toHaveBeenCalledOnce();
  });

  it.each([
    ['pays separately for another customer', {}, 2],
    ["would get another customer's result without the ID in the key", { '{customerId}': '{0}' }, 1],
  ])('%s', async (_, replace, customer) => {
    const { charge, first, second } = await startInstances(replace);
    expect([await first(), await second({ customer: 2 })]).toEqual([paid, { ...paid, customer }]);
    expect(new Set(charge.mock.calls.map(([, , { idempotencyKey }]) => idempotencyKey)).size).toBe(customer);
  });

  it('sends the provider the same key again after a failure', async () => {
    const { charge, first, second } = await startInstances();
    charge.mockRejectedValueOnce(new Error('The request timed out.'));
    await expect(first()).rejects.toThrow('timed out');
    expect(await second()).toEqual(paid);
    expect(charge.mock.calls[1]).toEqual(charge.mock.calls[0]);
  });

  it('gets a 400 if the header is missing or has no UUID', async () => {
    const { charge, first } = await startInstances();
    for (const headers of [{}, { 'Idempotency-Key': '' }, { 'Idempotency-Key': 'undefined' }])
      expect(await first({ headers })).toBe(400);
    expect(charge).not.toHaveBeenCalled();
  });
});
