import { once, postgresOnceStore } from 'pawl/fences/once';
import { describe, expect, it, vi } from 'vitest';
import { resetWarnings } from '../../src/runtime/warnings.ts';
import { CHECKOUT } from '../samples/assemble.ts';
import { havePostgres } from '../support/servers/postgres-server.ts';
import { warningsOf } from '../support/warnings.ts';
import { closing, newPgPool, newShop, quote } from './database-setup.ts';
import { loadSample } from './guide-sample.ts';

const REFUSE = { onCrash: 'refuse' } as const;
const newStore = async () => postgresOnceStore((await newShop()).pool);

describe.skipIf(!havePostgres())('a message with two operations', () => {
  const message = { id: 'm1' };
  const guideKeys = () =>
    quote('tasks/once', /as in (.+?) for \[a queue message/)
      .match(/`.+?`/g)
      .map((template) => new Function('message', `return ${template}`)(message));

  /** Delivers the message twice. @returns what ran */
  async function deliver(store, keys: Record<string, string>) {
    const ran = [];
    for (const [operation, key] of [keys, keys].flatMap(Object.entries))
      await once(store, key, () => ran.push(operation), REFUSE);
    return ran;
  }

  it('only runs both if each has its own prefix (docs/tasks/once.md, docs/tasks/reservations.md)', async () => {
    expect(await deliver(await newStore(), { email: message.id, charge: message.id })).toEqual(['email']);
    const [charge, email] = guideKeys();
    expect(await deliver(await newStore(), { email, charge })).toEqual(['email', 'charge']);
  });

  it('O2: repeats the older operation unless it keeps its key (docs/tasks/once.md)', async () => {
    const [store, [charge, email]] = [await newStore(), guideKeys()];
    await deliver(store, { charge: message.id });
    expect(await deliver(store, { email, charge: message.id })).toEqual(['email']);
    expect(await deliver(store, { email, charge })).toEqual(['charge']);
  });
});

describe.skipIf(!havePostgres())('a 429 that an SDK returns', () => {
  const [limited, sent] = [{ data: null, error: { statusCode: 429 } }, { id: 'mail' }];
  const didNothing = ({ status }) => status === 429;

  it.each([
    ["is retried with 'repeat'", { onCrash: 'repeat' }, sent],
    ["blocks the key with 'refuse'", REFUSE, 'PAWL_ONCE_UNFINISHED'],
    ["is retried with 'refuse' if didNothing applies", { ...REFUSE, didNothing }, sent],
  ])('%s (docs/tasks/once.md, docs/reference/once.md)', async (_, options, outcome) => {
    const [store, responses] = [await newStore(), [limited, sent]];
    const send = () => once(store, 'email-1', () => responses.shift(), options).catch(({ code }) => code);
    await send();
    expect([await send(), await send()]).toEqual([outcome, outcome]);
  });
});

describe.skipIf(!havePostgres())(
  'a retry after a lost response (docs/tasks/once.md, docs/reference/once.md)',
  () => {
    const order = { id: 7 };
    const search = quote('reference/once', /await payments\.(find\w+)/);
    /** The statuses that a reader of the page lets the search accept. */
    const advised = CHECKOUT.read('docs/reference/once.md').includes('or is still pending')
      ? ['paid', 'pending']
      : ['paid'];

    /** Runs a sample for the first time. Its provider handles the charge with this `status`, but the response is lost. */
    async function loseResponse(name: string, status = 'paid', accepted = advised) {
      const charges = [];
      const byKey = new Map();
      const payments = {
        charge: vi.fn(async (_, { idempotencyKey }) => {
          if (idempotencyKey && byKey.has(idempotencyKey)) return byKey.get(idempotencyKey);
          const isFirst = charges.length === 0;
          charges.push({ id: charges.length + 1, status: isFirst ? status : 'paid' });
          byKey.set(idempotencyKey, charges.at(-1));
          if (isFirst) throw new Error('The response is lost.');
          return charges.at(-1);
        }),
        [search]: vi.fn(async () => charges.find((each) => accepted.includes(each.status))),
      };
      const sample = {
        page: `docs/${name === 'chargeOrder' ? 'tasks' : 'reference'}/once.md`,
        declares: `function ${name}`,
      };
      const pay = await loadSample(sample, { once, store: await newStore(), payments });
      await expect(pay(order)).rejects.toThrow('is lost');
      const { charge, [search]: findCharge } = payments;
      return { retry: () => pay(order), forgetKeys: () => byKey.clear(), charges, charge, findCharge };
    }

    it.each([
      ['chargeOrder', 2],
      ['chargeUnlessPaid', 1],
    ])('with %s, returns charge %i if the provider has forgotten the key', async (name, count) => {
      const { retry, forgetKeys, charges } = await loseResponse(name);
      forgetKeys();
      expect([await retry(), charges.length]).toEqual([{ id: count, status: 'paid' }, count]);
    });

    it.each([
      ['charges a second order if it searches by order', 'id', [7, 8]],
      ['leaves a second order unpaid if it searches by customer', 'customer', [7]],
    ])('%s', async (_, field, paid) => {
      const charges = [{ id: 7, customer: 'ada' }];
      const payments = {
        charge: vi.fn(async (each) => charges.push(each)).mockRejectedValueOnce(new Error('503')),
        [search]: async (wanted) => charges.find((each) => each[field] === wanted[field]),
      };
      const sample = { page: 'docs/reference/once.md', declares: 'function chargeUnlessPaid' };
      const pay = await loadSample(sample, { once, store: await newStore(), payments });
      await expect(pay({ id: 8, customer: 'ada' })).rejects.toThrow('503');
      await pay({ id: 8, customer: 'ada' });
      expect(charges.map(({ id }) => id)).toEqual(paid);
    });

    it.each([
      ["doesn't debit a customer again while the first debit is pending", advised, 1],
      ['debits a customer twice if the search only accepts a successful charge', ['paid'], 2],
    ])('%s', async (_, accepted, count) => {
      const { retry, forgetKeys, charges } = await loseResponse('chargeUnlessPaid', 'pending', accepted);
      forgetKeys();
      await retry();
      expect(charges).toHaveLength(count);
    });

    it('O3: keeps returning a pending charge after it has failed', async () => {
      const { retry, forgetKeys, charges } = await loseResponse('chargeUnlessPaid', 'pending');
      forgetKeys();
      await retry();
      charges[0].status = 'declined';
      expect([await retry(), charges.length]).toEqual([{ id: 1, status: 'pending' }, 1]);
    });

    it('charges again if the first charge was declined', async () => {
      const { retry, forgetKeys } = await loseResponse('chargeUnlessPaid', 'declined');
      forgetKeys();
      expect(await retry()).toEqual({ id: 2, status: 'paid' });
    });

    it('charges nothing while the search fails, and searches again in the next retry', async () => {
      const { retry, forgetKeys, findCharge, charge } = await loseResponse('chargeUnlessPaid');
      forgetKeys();
      findCharge.mockRejectedValueOnce(new Error('The search is down.'));
      await expect(retry()).rejects.toThrow('is down');
      expect(await retry()).toEqual({ id: 1, status: 'paid' });
      expect(charge).toHaveBeenCalledOnce();
    });

    it("relies on the key if the search doesn't show the charge yet", async () => {
      const { retry, findCharge, charges } = await loseResponse('chargeUnlessPaid');
      findCharge.mockResolvedValue(undefined);
      expect([await retry(), charges.length]).toEqual([{ id: 1, status: 'paid' }, 1]);
    });
  },
);

describe.skipIf(!havePostgres())(
  'a decline that is thrown (docs/tasks/once.md, docs/tasks/queues.md)',
  () => {
    class CardDeclined extends Error {}
    const DID_NOTHING = quote('tasks/once', /an option such as `(didNothing: .+?)`/);

    /** Loads the sample with a provider that repeats its first response to each key. The card starts out empty. */
    async function newCheckout(options: string) {
      const provider = { hasFunds: false, losesResponse: false, charges: 0 };
      const responses = new Map();
      async function charge(_, { idempotencyKey }) {
        if (!responses.has(idempotencyKey))
          responses.set(idempotencyKey, provider.hasFunds ? ++provider.charges : undefined);
        if (provider.losesResponse) throw new Error('timeout');
        if (responses.get(idempotencyKey) === undefined) throw new CardDeclined('declined');
        return 'paid';
      }
      const replace = { "onCrash: 'repeat'": `${options && `${options},`} onCrash: 'repeat'` };
      const sample = { page: 'docs/tasks/once.md', declares: 'function chargeOrder', replace };
      const store = await newStore();
      const chargeOrder = await loadSample(sample, { once, store, payments: { charge }, CardDeclined });
      return { provider, store, pay: (id: number) => chargeOrder({ id }).catch(({ message }) => message) };
    }

    it.each([
      ['with didNothing', DID_NOTHING],
      ['without didNothing', ''],
    ])('%s, is repeated for its key, and a new payment record charges once', async (_, options) => {
      const { provider, pay } = await newCheckout(options);
      expect(await pay(1)).toBe('declined');
      provider.hasFunds = true;
      expect([await pay(1), provider.charges]).toEqual(['declined', 0]);
      expect([await pay(2), await pay(2), provider.charges]).toEqual(['paid', 'paid', 1]);
    });

    it.each([
      ['O3: charges once if the retry after a timeout keeps its payment record', 2, 1],
      ['charges twice if a timeout also gets a new payment record', 3, 2],
    ])('%s', async (_, retriedId, charges) => {
      const { provider, pay } = await newCheckout(DID_NOTHING);
      await pay(1);
      Object.assign(provider, { hasFunds: true, losesResponse: true });
      expect(await pay(2)).toBe('timeout');
      provider.losesResponse = false;
      expect([await pay(retriedId), provider.charges]).toEqual(['paid', charges]);
    });

    it("O2: doesn't count as a crash with didNothing, unless an earlier attempt has timed out", async () => {
      const { provider, store, pay } = await newCheckout(DID_NOTHING);
      await pay(1);
      provider.losesResponse = true;
      await pay(2);
      provider.losesResponse = false;
      expect(await pay(2)).toBe('declined');
      expect(await store.unfinished()).toMatchObject([{ key: 'charge-order-2' }]);
    });
  },
);

describe.skipIf(!havePostgres())('a message that recommends another pool or table', () => {
  it.each([
    ['PAWL_FENCE_USAGE', 'BEGIN; CREATE TABLE unrelated ()', 'docs/reference/once.md'],
    ['PAWL_ONCE_RECORDS_GONE', 'SET search_path = other', 'docs/reference/once.md'],
  ])('O3: %s, after "%s", leads to the existing records (%s)', async (code, mistake, page) => {
    resetWarnings();
    const [{ url, pool }, warnings] = [await newShop(), warningsOf(code)];
    const old = closing(await newPgPool(url).connect(), 'release');
    await old.query('CREATE SCHEMA shop; CREATE SCHEMA other; SET search_path = shop');
    const store = postgresOnceStore(old);
    await once(store, 'charge-1', () => 'first', REFUSE);
    const { rows } = await old.query(quote('reference/once', /^(SELECT relnamespace.+)/m));
    await old.query(mistake);
    await once(store, 'charge-2', () => {}, REFUSE).catch(({ message }) => warnings.push(message));
    await old.query('COMMIT');
    await expect.poll(() => warnings.join()).toContain(page);

    const retry = (options) => once(postgresOnceStore(pool, options), 'charge-1', () => 'again', REFUSE);
    expect(await retry({ table: `${rows[0].relnamespace}.pawl_once` })).toBe('first');
    expect(await retry({})).toBe('again');
  });
});
