/** Two instances need the same missing value, and get it through `singleFlight`. */
import { isPawlError } from '../../../src/errors/index.ts';
import { memoryOnceStore } from '../../../src/once/index.ts';
import { isConnectionReset } from '../network/calls.ts';
import { EVERYWHERE } from '../setups.ts';
import type { User } from '../user.ts';
import type { World } from '../world.ts';
import { remoteOnceStore } from './once.ts';
import type { Scenarios } from './scenario.ts';

/** Pawl deletes the record of an attempt that it has given up on, and does so once more after this long. */
const REPEAT_DELAY_MS = 5000;

/** An account as in examples/token-refresh. Its refresh token works only once, and each refresh returns the next one. */
class Account {
  readonly #world: World;
  readonly #database;
  readonly #provider;
  readonly #attempts;
  /** The keys under which Pawl has tried to record an attempt. */
  readonly #keys = new Set<string>();
  /** The refresh tokens that were passed to `compute`. */
  readonly #spent = new Set<string>();
  #hasHadVeryLateBegin = false;
  #refreshToken = 'token';
  accessToken: string | undefined;
  lastRefresher: User | undefined;

  constructor(world: World) {
    this.#world = world;
    this.#database = world.service('the database');
    this.#provider = world.service('the provider', { timeoutMs: 30_000 });
    const store = memoryOnceStore(this.#database.clock);
    const givenUpAtMs = new Map<string, number>();
    const begin = (key: string, run: string, options) => {
      this.#keys.add(key);
      this.#hasHadVeryLateBegin ||= world.scheduler.nowMs > givenUpAtMs.get(run) + REPEAT_DELAY_MS;
      return store.begin(key, run, options);
    };
    const forget = (key: string, run: string) => {
      if (!givenUpAtMs.has(run)) givenUpAtMs.set(run, world.scheduler.nowMs);
      store.forget(key, run);
    };
    this.#attempts = { ...store, begin, forget };
    world.atEnd(() => this.#checkRecords(), { afterMs: REPEAT_DELAY_MS + 1000 });
  }

  /** @returns the access token, or `undefined` if the call has failed */
  async getAccessToken(user: User): Promise<string | undefined> {
    const database = this.#database;
    let computed: string | undefined;
    const options = {
      waitMs: 30_000,
      read: () => user.read(database, 'read', () => this.accessToken),
      singleUse: {
        store: remoteOnceStore(user, database, this.#attempts),
        input: () => user.read(database, 'input read', () => this.#refreshToken),
      },
      compute: async (refreshToken: string) => {
        computed = await this.#refresh(user, refreshToken);
        return computed;
      },
    };
    const value = await user.pawl.singleFlight('x', options).catch((error) => {
      if (!isPawlError(error) && !isConnectionReset(error)) throw error;
      user.note(`gets ${error.code}`);
    });
    if (computed !== undefined && value !== computed)
      this.#world.checks.fail(`G3: ${user.name} doesn't get the value that it has computed`);
    return value;
  }

  #checkRecords(): void {
    const isRecorded = (key: string) =>
      this.#attempts.begin(key, 'probe', { runMs: 1, takeOver: false }).state !== 'begun';
    if ([...this.#keys].filter(isRecorded).length <= this.#spent.size) return;
    if (
      !(
        this.#hasHadVeryLateBegin &&
        this.#world.checks.excuses('a very late record can spend a single-use input')
      )
    )
      this.#world.checks.fail('G5: a refresh token counts as spent, although it was never passed to compute');
  }

  async #refresh(user: User, old: string): Promise<string> {
    if (this.#spent.has(old)) this.#world.checks.fail(`G5: ${user.name} spends a refresh token again`);
    this.#spent.add(old);
    this.lastRefresher = user;
    const next = await user.write(this.#provider, 'refresh', () => `${old}+`);
    await user.sleep(200);
    const save = () => {
      if (this.#refreshToken === old) [this.#refreshToken, this.accessToken] = [next, `access for ${next}`];
      return true;
    };
    // The new tokens exist nowhere else, so keep trying.
    while (!(await user.write(this.#database, 'save', save).catch(() => false))) await user.sleep(1000);
    user.note('has refreshed');
    return `access for ${next}`;
  }
}

export const FLIGHTS: Scenarios = {
  'cache fill': {
    setups: EVERYWHERE,
    reaches: 'B has queued for x',
    create(world) {
      let cached: string | undefined;
      const program = (user: User) =>
        user.call(async (owner) => {
          const compute = async (lease) => {
            await user.work(lease, 500);
            cached = user.name;
            return cached;
          };
          const value = await user.pawl.singleFlight('x', { owner, read: () => cached, compute });
          if (value === undefined) world.checks.fail(`G3: ${user.name} gets no value`);
        });
      world.user('A', {}, program);
      world.user('B', { startMs: 100 }, program);
    },
  },

  /** A is the only caller, so nobody else uses the refresh token if its attempt fails before `compute`. */
  'lone token refresh': {
    setups: ['no server'],
    reaches: 'A gets PAWL_ENGINE_UNAVAILABLE',
    given: () => "lose the database's first begin response to A",
    create(world) {
      const account = new Account(world);
      world.user('A', {}, (a) => account.getAccessToken(a));
    },
  },

  /** A refreshes while B waits. When both have the access token, it expires, and A has to refresh it again. */
  'token refresh': {
    setups: ['no server'],
    reaches: 'A has refreshed again after a pause',
    given: () => "pause A just before the provider's first refresh response to A, for 20 seconds",
    create(world) {
      const { scheduler, checks } = world;
      const account = new Account(world);
      const tokenOfB = Promise.withResolvers();
      world.user('A', {}, async (a) => {
        const tokens = [await account.getAccessToken(a), await tokenOfB.promise];
        if (tokens.includes(undefined)) return;
        // The second refresh only shows that the first has left nothing in its way.
        scheduler.isInjecting = false;
        await a.sleep(1);
        account.accessToken = undefined;
        const startMs = scheduler.nowMs;
        const second = await account.getAccessToken(a);
        if (second !== undefined && a.process.wasPaused) a.note('has refreshed again after a pause');
        const isCalm = scheduler.lastFaultMs < startMs && !scheduler.hasActiveFaults;
        if (isCalm && (second === undefined || tokens.includes(second) || account.lastRefresher !== a))
          checks.fail("G3: A doesn't refresh again, although all faults were over before its call");
      });
      world.user('B', { startMs: 100 }, (b) => account.getAccessToken(b).then(tokenOfB.resolve));
    },
  },
};
