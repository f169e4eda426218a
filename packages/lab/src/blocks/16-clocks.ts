import { connect } from 'pawl';
import { MemoryFaults, memoryEngine, SimulatedClock } from 'pawl/testing';
import { type Block, count, percent, verdict, yesNo } from '../lesson.ts';
import { TwisterRandom } from '../random.ts';

const TTL_S = 10;
const SEED = 47;
const LEASES = 20_000;
const TRIP_MEAN_S = 0.05;
const JUMP_MS = 30_000;

/**
 * For how long does a client trust its lease after the lease has ended? The server counts the TTL from the moment when the
 * request arrives. The client counts from the moment before it sends the request, or from the reply.
 */
function beliefFigures() {
  const random = new TwisterRandom(SEED);
  const rows = ['the reply', 'before the send'].map((from) => ({ from, outlasts: 0, sumMs: 0, worstMs: 0 }));
  for (let i = 0; i < LEASES; i += 1) {
    const thereMs = random.exponential(TRIP_MEAN_S / 2) * 1000;
    const backMs = random.exponential(TRIP_MEAN_S / 2) * 1000;
    for (const row of rows) {
      const startsMs = row.from === 'the reply' ? thereMs + backMs : 0;
      const tooLongMs = Math.max(0, startsMs - thereMs);
      if (tooLongMs > 0) row.outlasts += 1;
      row.sumMs += tooLongMs;
      row.worstMs = Math.max(row.worstMs, tooLongMs);
    }
  }
  return rows.map(({ from, outlasts, sumMs, worstMs }) => ({
    from,
    outlasts: outlasts / LEASES,
    meanMs: sumMs / LEASES,
    worstMs,
  }));
}

/**
 * Something happens to the clock of a client, and nobody renews the client's lease. Does the client still trust its lease? The
 * row has the answers of a monotonic clock, of a wall clock, and of Pawl.
 */
async function clockRow(event: string, happen: (clock: SimulatedClock) => Promise<void> | void) {
  const clock = new SimulatedClock();
  const faults = new MemoryFaults();
  const pawl = await connect(memoryEngine({ clock, faults }), { clock, log() {} });
  const ttlMs = TTL_S * 1000;
  const since = { monotonicMs: clock.monotonicMs(), wallMs: clock.wallMs() };
  const lease = await pawl.acquire('lock', { ttlMs });
  faults.unreachable = true;
  await happen(clock);
  const row = {
    event,
    monotonicBelieves: clock.monotonicMs() - since.monotonicMs < ttlMs,
    wallBelieves: clock.wallMs() - since.wallMs < ttlMs,
    pawlBelieves: lease.remainingMs > 0,
  };
  faults.unreachable = false;
  await pawl.close();
  return row;
}

export async function clocksFigures() {
  return {
    belief: beliefFigures(),
    clocks: [
      await clockRow('nothing: 11 s pass', (clock) => clock.advance(11_000)),
      await clockRow('the machine sleeps for 11 s', (clock) => clock.sleep(11_000)),
      await clockRow('11 s pass, the wall clock is set back 30 s', async (clock) => {
        await clock.advance(11_000);
        clock.jumpWall(-JUMP_MS);
      }),
      await clockRow('1 s passes, the wall clock is set forward 30 s', async (clock) => {
        await clock.advance(1000);
        clock.jumpWall(JUMP_MS);
      }),
    ],
  };
}

export const clocks: Block = {
  number: 16,
  title: 'Clocks',
  lesson: 'a client should time its lease from when it sent the request, not from when the response arrived',
  needs: [7],
  question: {
    text: 'A client gets a lease of 10 s. The server counts the 10 s from the moment when it grants the lease. The client counts the 10 s from the moment when the response arrives. How often does the client still trust its lease when the lease has already expired?',
    answer: () => `Every time, and for ${beliefFigures()[0]?.meanMs.toFixed(1)} ms on average.`,
  },
  async measure() {
    const figures = await clocksFigures();
    return {
      figures,
      setting: `The lab simulates ${count(LEASES)} leases of ${TTL_S} s. The server counts the time of a lease from the moment when it grants the lease. The client does not know this moment. A request and its response together take ${TRIP_MEAN_S * 1000} ms on average.`,
      table: {
        columns: [
          'when the client starts to count',
          'leases that the client trusts for too long',
          'how much too long, on average',
          'how much too long, at most',
        ],
        rows: figures.belief.map((row) => [
          row.from === 'the reply' ? 'when the answer arrives' : 'before it asks for the lease',
          verdict(percent(row.outlasts, 0), row.outlasts === 0),
          `${row.meanMs.toFixed(1)} ms`,
          `${row.worstMs.toFixed(0)} ms`,
        ]),
      },
      finding:
        'A client that counts from the response always trusts its lease for too long, by the latency of that response. A client that counts from before its request never does.',
      tryIt: {
        invitation:
          'Which clock should a client use to time a lease of 10 s? The table shows whether each clock considers the lease still valid after an event.',
        table: {
          columns: ['what happened', 'monotonic clock', 'wall clock', 'Pawl'],
          rows: figures.clocks.map((row) => [
            row.event,
            yesNo(row.monotonicBelieves),
            yesNo(row.wallBelieves),
            yesNo(row.pawlBelieves),
          ]),
        },
        finding:
          'Either clock can be wrong, so Pawl reads both and trusts the one on which more time has passed. A holder may then stop too early, as in the last row, but none of these events makes it stop too late.',
      },
    };
  },
  lines: [
    {
      code: "const startsMs = row.from === 'the reply' ? thereMs + backMs : 0;",
      why: 'The server started timing the lease at some point between the request and the response.',
    },
  ],
  more: [
    "Google's Spanner bounds its clock error with atomic clocks and GPS, and waits out that bound before each commit. In Pawl, the store decides when a lease expires. A client uses its own clocks only to stop its work in time.",
  ],
  sources: [
    'Corbett and others, “Spanner: Google’s globally-distributed database” (2012)',
    'Lamport, “Time, clocks, and the ordering of events in a distributed system” (1978)',
  ],
};
