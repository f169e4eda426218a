/**
 * The types of the responses of `/v1/overview`, `/v1/overview/jobs`, `/v1/once`, `/v1/timeline` and `/v1/activity`. Times are in ms since the epoch. Tokens are
 * text.
 *
 * @typedef {Readonly<Record<string, string>>} Owner
 *
 * @typedef {object} Lease
 * @property {string} token
 * @property {number} slot
 * @property {string} mode
 * @property {Owner} owner
 * @property {number} sinceMs
 * @property {boolean} lockDelay true if the holder lost the lock, and nobody else gets it for a while
 * @property {boolean} [finishRequested] true if somebody has asked the holder to finish
 * @property {number} ttlMs
 * @property {number | null} leftMs
 * @property {boolean} fixed true if nothing renews it, because it was acquired without a session
 *
 * @typedef {object} Trouble
 * @property {'behind' | 'late' | 'lost' | 'queue'} kind `behind`: a fence rejected the holder, because the store is behind it.
 * `late`: the holder has not renewed its lease in time. `lost`: a holder lost the
 * lock. `queue`: many programs wait, or one waits for a long time.
 * @property {string} token
 * @property {Owner} owner
 * @property {number} leftMs only for `late`
 * @property {number} ttlMs only for `late`
 * @property {number} slot only for `lost`
 * @property {string} highest only for `behind`: the token of the fence
 * @property {number} atMs only for `lost` and `behind`. For an expiry, it is when Pawl noticed it.
 * @property {string | null} by only for `lost`
 * @property {string | null} reason only for `lost`
 * @property {number | null} refusedAtMs only for `lost`: when a late write was rejected
 * @property {number} waiting only for `queue`
 * @property {number | null} sinceMs only for `queue`
 *
 * @typedef {object} Lock
 * @property {string} name
 * @property {number | null} permits
 * @property {readonly Lease[]} holders
 * @property {number} waiting
 * @property {number | null} waitingSinceMs
 * @property {{ waiting: number, waitingSinceMs: number | null }} [besidesStandbys] in an election, the other waiters
 *
 * @typedef {Lock & { held: number, troubles: readonly Trouble[], mayBreak: boolean }} Row
 *
 * @typedef {{ id: string, trouble: Trouble, lock: Row, locks: number, search: string, processes: number, unheard: readonly string[] }} Warning
 *
 * @typedef {{ tickMs: number, owner: Owner, startMs: number }} Run
 * @typedef {Run & { outcome: 'succeeded' | 'failed' | 'lost' | 'unknown', durationMs: number | null, error?: string, repaired?: boolean }} EndedRun
 *
 * @typedef {'pause' | 'resume' | 'run' | 'skip' | 'remove'} Verb
 * @typedef {{ id: string, by: string, atMs: number, untilMs: number, tickMs?: number, asleep?: boolean }} RunRequest
 *
 * @typedef {object} Job
 * @property {string} name
 * @property {string} status
 * @property {boolean} needsAttention
 * @property {boolean} mayBreak
 * @property {Verb} [advised]
 * @property {{ status: string, schedule: string, owed: string, outlook: string, advice?: string, loss?: string }} words
 * @property {Run | null} running
 * @property {EndedRun | null} lastRun
 * @property {number | null} lastSuccessMs
 * @property {number | null} overdueAfterMs
 * @property {boolean} overdue
 * @property {number} [nextTickMs]
 * @property {{ cron?: string, periodMs?: number, catchUpMs?: number, maxLateMs?: number, pollMs?: number }} [schedule]
 * @property {{ sinceMs: number, untilMs?: number, by: string, reason?: string, renamedTo?: string }} [pause]
 * @property {RunRequest} [request]
 * @property {{ doneMs: number }} [cursor]
 * @property {boolean} [oldFormat]
 * @property {Run} [extraRun]
 * @property {EndedRun} [lastExtraRun]
 *
 * @typedef {object} PastTick
 * @property {number} tickMs
 * @property {number} [untilMs] only for a range of ticks that have not run
 * @property {EndedRun['outcome'] | 'running' | 'dropped' | 'missed' | 'paused' | 'skipped'} outcome
 * @property {number} attempts
 * @property {number | null} durationMs
 * @property {Owner} owner
 * @property {number} startMs
 * @property {{ id: string, by: string }} [request]
 * @property {string} [error]
 * @property {string} [reason]
 *
 * @typedef {object} Choices what an operator can do with a job right now
 * @property {Partial<Record<Verb, string>>} refusals
 * @property {readonly { tickMs?: number, outcome: PastTick['outcome'] | 'owed' }[]} ticks
 * @property {boolean} asleep
 * @property {readonly number[]} pauseLengthsMs
 * @property {string} pauseId
 *
 * @typedef {{ nowMs: number, readsAll: boolean, found: number, jobs: readonly Job[] }} JobsPage
 *
 * @typedef {object} OnceRun
 * @property {string} key
 * @property {string} run
 * @property {'unfinished' | 'hanging' | 'running'} state
 * @property {string | null} host
 * @property {number | null} pid
 * @property {number | null} startedAtMs
 * @property {number | null} keepMs
 * @property {string} [error]
 * @property {boolean} mayBreak
 *
 * @typedef {object} OncePage
 * @property {number} nowMs
 * @property {'complete' | 'partial' | 'reading' | 'absent' | 'unreadable'} state
 * @property {string} [problem]
 * @property {boolean} [unused] true if the server has no database to look in
 * @property {number | null} readAtMs
 * @property {boolean} readsAll
 * @property {number} unfinished
 * @property {number} hanging
 * @property {string} [hangingKey]
 * @property {string | null} you
 * @property {number} found
 * @property {readonly OnceRun[]} runs
 *
 * @typedef {object} Group
 * @property {string} name
 * @property {number} shards
 * @property {number | null} unowned
 * @property {boolean} listsDiffer
 * @property {readonly { id: string, owner: Owner, held: number, share: number }[]} replicas
 *
 * @typedef {object} Overview
 * @property {number} nowMs
 * @property {number} inUse
 * @property {number} waiting
 * @property {boolean} complete
 * @property {boolean} readsAll false if the access token only covers some locks
 * @property {string} [storeProblem] why the store grants no lock
 * @property {readonly Warning[]} warnings
 * @property {readonly { id: string, job: Job }[]} jobWarnings
 * @property {number} moreWarnings
 * @property {readonly Group[]} groups
 * @property {readonly number[]} lostAtMs
 * @property {number} found
 * @property {number} foundJobs
 * @property {readonly Row[]} locks
 *
 * @typedef {object} LockEvent
 * @property {'granted' | 'released' | 'renewedLate' | 'expired' | 'broken'} kind
 * @property {number} atMs
 * @property {string | null} token
 * @property {Owner | null} owner
 * @property {string | null} by
 * @property {string | null} reason
 * @property {boolean} [followsLoss] true for a grant that directly followed a loss
 *
 * @typedef {{ mode: string, owner: Owner, sinceMs: number, permits?: number }} Waiter
 * @typedef {{ found: number, waiters: readonly (Waiter & { ahead: number })[] }} QueuePage
 *
 * @typedef {object} LockPage
 * @property {number} nowMs
 * @property {Lock} lock
 * @property {readonly Waiter[]} waiters
 * @property {string} [holdUp] says why the first waiter holds up the queue
 * @property {{ kind: 'granted' | 'noWaiter' | 'noRoom' | 'needsOthers' | 'barging' | 'tick', others: number }} [succession]
 * @property {readonly Trouble[]} troubles
 * @property {readonly string[]} knownLosses
 * @property {boolean} mayBreak
 * @property {string | null} you the user's name, if the server knows it
 * @property {readonly LockEvent[]} events
 * @property {Job} [job]
 * @property {readonly PastTick[]} [history]
 * @property {Choices} [choices]
 * @property {RunRequest} [expiredRequest]
 *
 * @typedef {object} Activity
 * @property {number} everyMs
 * @property {number} endedAtMs
 * @property {readonly (number | null)[]} grants
 * @property {readonly (number | null)[]} waitP99Ms
 * @property {readonly (number | null)[]} storeErrors
 */

/**
 * Says what kind of lock this is, and how many clients share it.
 *
 * @param {Lock} lock
 * @param {number} held how many clients hold the lock
 * @returns {string} `''` for an ordinary exclusive lock
 */
export function kindOf({ permits, holders }, held) {
  if (permits !== null) return `${held} of ${permits} permits in use`;
  if (holders.some(({ owner }) => isCandidate(owner))) return 'leader election';
  return holders[0]?.mode === 'shared' ? `shared by ${held}` : '';
}

/**
 * Whether this holder is an elected leader, or this waiter is a standby. The label is `ELECTION_LABEL` in the server's code.
 *
 * @param {Owner} owner
 */
export function isCandidate(owner) {
  return owner['pawl.election'] !== undefined;
}
