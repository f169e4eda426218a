"""Passes a session on to the next lease, so that a busy client takes a lock in two requests instead of four."""

from __future__ import annotations

import math
import os
import threading
import weakref
from contextlib import suppress
from typing import NamedTuple

from .clock import now
from .errors import PawlError
from .servers import Servers

#: For how long after its opening a session can be passed on, in seconds.
MAX_AGE = 1.0
#: The same limit as a share of the TTL. It must stay below a third, which is when the first keepalive is sent: one that arrived
#: late wouldn't list the next lease's request, and could release its lock.
MAX_AGE_OF_TTL = 0.1
#: A process that is killed leaves its spare sessions to expire, and until then they count towards the server's limit.
MAX_TTL = 60.0


class Session(NamedTuple):
    id: str
    ttl: float
    #: When the request was sent that opened it.
    opened_at: float
    #: A forked process that used its parent's session would lose its lock when the parent closed that session.
    pid: int

    @property
    def time_to_reuse(self) -> float:
        """For how many more seconds it can be passed on."""
        return self.opened_at + min(MAX_AGE, self.ttl * MAX_AGE_OF_TTL) - now()


class SpareSessions:
    """The sessions that hold nothing and that no lease uses. Several threads can use this at once.

    Whoever removes a session from the list owns it, so it never has two users. We use no mutex, because one could stay
    locked in a forked process.
    """

    def __init__(self, servers: Servers) -> None:
        self._servers = servers
        self._spare: list[Session] = []
        self._last_offer = -math.inf
        # This also runs when Python exits, which ends the timers.
        weakref.finalize(self, _close_all, servers, self._spare)

    def __reduce__(self) -> tuple[type[SpareSessions], tuple[Servers]]:
        """A copy of a client starts without any, because two leases must not share one."""
        return SpareSessions, (self._servers,)

    def take(self, ttl: float) -> Session | None:
        """Returns a session with this TTL, which the caller must close or offer again."""
        for session in self._spare[::-1]:
            if session.ttl == ttl and session.pid == os.getpid() and session.time_to_reuse > 0 and self._remove(session):
                return session
        return None

    def offer(self, session: Session, is_new: bool) -> bool:
        """Returns whether it has kept the session. `is_new` says that the session has not been kept before."""
        # A client that rarely takes a lock has nothing to gain, and a script that takes only one should leave nothing behind.
        is_busy, self._last_offer = now() - self._last_offer < MAX_AGE, now()
        if not is_busy or session.ttl > MAX_TTL or session.time_to_reuse <= 0:
            return False
        if is_new:
            timer = threading.Timer(session.time_to_reuse, self._close_if_spare, (session,))
            timer.daemon = True
            try:
                timer.start()
            except RuntimeError:
                # Python starts no threads while it is exiting.
                return False
        self._spare.append(session)
        # If the timer has fired in the meantime, it has found nothing to close.
        return session.time_to_reuse > 0 or not self._remove(session)

    def _close_if_spare(self, session: Session) -> None:
        if self._remove(session):
            _close_all(self._servers, [session])

    def _remove(self, session: Session) -> bool:
        try:
            self._spare.remove(session)
        except ValueError:
            return False
        return True


def _close_all(servers: Servers, sessions: list[Session]) -> None:
    """Empties the list. After a failure, the rest is left to expire, so that an outage hardly delays an exit."""
    with suppress(IndexError, PawlError):
        while True:
            session = sessions.pop()
            if session.pid == os.getpid():
                servers.call("DELETE", f"/v1/sessions/{session.id}", {}, 1.0)
