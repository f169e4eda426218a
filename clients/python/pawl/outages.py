"""Keeps a job that may wait from losing its tick in an outage (J2 in docs/internals/promises.md)."""

from __future__ import annotations

import json
import time
from collections.abc import Callable
from typing import Any
from urllib.parse import quote

from ._cancel import Cancellation
from .clock import now
from .errors import AcquireAbortedError, EngineUnavailableError, PawlError, SessionEndedError, TickDoneError
from .lease import PATIENCE, Lease, is_suspended_past, owner_of
from .servers import RETRY_PAUSE, Servers

#: How long a job keeps trying through one outage, in seconds.
LONGEST_OUTAGE = 60.0


def acquire_through_outages(
    servers: Servers, new_lease: Callable[[], Lease], wait: float, options: dict[str, object], cancel: Cancellation
) -> Lease:
    """Acquires the lock of a job within `wait` seconds. If an outage costs it its session, it starts over with a new one.

    All attempts send the same `options`, so they ask for the same tick however late they are.
    """
    until = now() + wait
    outage_until = now() + LONGEST_OUTAGE
    # The latest attempt that had a session, for as long as the store may still keep that session.
    abandoned: Lease | None = None
    # The error of that attempt. The store may have granted it the lock without the answer getting here.
    doubt: PawlError | None = None
    while True:
        lease = new_lease()
        patience = min(PATIENCE, outage_until - now())
        try:
            if abandoned is not None:
                # If the old session holds the tick, ending it opens the tick again.
                abandoned._delete_session(min(patience, until - now()), cancel)
                abandoned = None
            lease._acquire(max(0.001, until - now()), options, cancel, min(patience, outage_until - now()))
            return lease
        except AcquireAbortedError:
            if abandoned is not None:
                abandoned._end()
            raise
        except TickDoneError:
            if doubt is not None and _may_be_lost(servers, lease.name, options, min(PATIENCE, until - now()), cancel):
                raise doubt from doubt.__cause__
            raise
        except (EngineUnavailableError, SessionEndedError) as error:
            if lease._session:
                abandoned, doubt = lease, error if lease._uses_up_tick else None
                outage_until = lease._renewed_at + LONGEST_OUTAGE
            if now() + RETRY_PAUSE >= min(until, outage_until) or is_suspended_past(error, until):
                if doubt is not None:
                    error._retryable = False
                raise
        time.sleep(RETRY_PAUSE)


def _may_be_lost(servers: Servers, name: str, options: dict[str, Any], patience: float, cancel: Cancellation) -> bool:
    """Whether nobody may have run a tick that the store calls done.

    A grant marks its tick as done. If the grant went to our own expired session, a TickDoneError would hide that the job never
    ran. Such a grant shows as a lost run for our tick with our owner labels.
    """
    try:
        answer, _ = servers.call("GET", f"/v1/lock?name={quote(name, safe='')}", {}, patience, cancel)
    except PawlError:
        return True
    run = (answer.get("job") or {}).get("lastRun") or {}
    tick = options["tick"].get("atMs", options["tick"].get("calledAtMs"))
    return run.get("outcome") == "lost" and run["tickMs"] == tick and run["owner"] == json.loads(json.dumps(owner_of(options)))
