"""Checks that the servers in a list share a store. Otherwise each would grant the same lock."""

from __future__ import annotations

import threading
from contextlib import closing, suppress
from http.client import HTTPConnection, HTTPException, HTTPResponse
from itertools import combinations
from typing import Callable, NamedTuple
from urllib.parse import SplitResult

from .clock import now

#: How long a request waits for the other servers, in seconds. A response that takes longer is compared at the next request.
MAX_WAIT = 1.0
#: How long one attempt to ask a server may take, in seconds.
PROBE_TIMEOUT = 6.0
#: The delay before the servers that didn't respond are asked again, in seconds.
RETRY_DELAY = 1.0


class Identity(NamedTuple):
    """What a server says about its store. It may leave out either part, and then agrees with all others about it."""

    #: ORIGIN.COPY on SQLite and in memory, and otherwise the kind of database.
    store: str | None
    #: Identifies the database if `store` only names its kind.
    store_id: str | None

    @staticmethod
    def of(response: HTTPResponse) -> Identity:
        return Identity(response.getheader("Pawl-Store"), response.getheader("Pawl-Store-Id"))

    def origin(self) -> Identity:
        return Identity(self.store and self.store.partition(".")[0], self.store_id)

    def differs_from(self, other: Identity) -> bool:
        return any(ours and theirs and ours != theirs for ours, theirs in zip(self, other))


class SameStoreCheck:
    """Servers that are running must agree completely.

    One that has stopped only has to have had the same origin, because the copy changes with a reboot or a restore.
    """

    def __init__(self, urls: list[SplitResult], connect: Callable[[SplitResult, float], HTTPConnection]) -> None:
        self._urls = urls
        self._connect = connect
        #: The last response of each server. It counts until a later attempt has ended, so being slow never hides a difference.
        self._identities: dict[SplitResult, Identity] = {}
        self._probes: dict[SplitResult, threading.Thread] = {}
        self._first_wait_ends: float | None = None
        self._retry_at = 0.0
        self._last_used: tuple[SplitResult, Identity] | None = None

    def prepare(self, timeout: float) -> float:
        """Asks all servers before the client's first request, because waiting for them later would use up a lease's TTL.

        Returns what is left of the request's `timeout`.
        """
        began = now()
        if self._first_wait_ends is None:
            self._first_wait_ends = _end_of_wait(timeout)
        if len(self._urls) == 1 or self._last_used is not None or began >= self._first_wait_ends:
            return timeout
        self._ask(self._urls, min(self._first_wait_ends, _end_of_wait(timeout)))
        return max(timeout / 2, timeout - (now() - began))

    def find_strangers(self, url: SplitResult, response: HTTPResponse, timeout: float) -> tuple[SplitResult, SplitResult] | None:
        """Notes the store that a response from `url` names. Returns two servers whose stores differ, if there are any."""
        identity = Identity.of(response)
        if not any(identity):
            return None
        last = self._last_used
        self._identities[url] = identity
        others = [other for other in self._urls if other != url]
        # An ordinary failover must not wait for the server that has just failed, because leases are running out.
        if (last and last[1].differs_from(identity)) or self._strangers():
            self._ask(others, _end_of_wait(timeout))
        elif now() >= self._retry_at:
            self._ask([other for other in others if other not in self._identities], 0.0)
        strangers = self._strangers()
        if strangers:
            return strangers
        if last and last[0] not in self._identities and last[1].origin().differs_from(identity.origin()):
            return url, last[0]
        self._last_used = (url, identity)
        return None

    def _strangers(self) -> tuple[SplitResult, SplitResult] | None:
        pairs = combinations(self._identities.copy().items(), 2)
        return next(((url, other) for (url, ours), (other, theirs) in pairs if ours.differs_from(theirs)), None)

    def _ask(self, urls: list[SplitResult], until: float) -> None:
        """Asks these servers for their stores, and waits for them until `until`. The attempts continue after that."""
        self._retry_at = now() + RETRY_DELAY
        for url in urls:
            if url not in self._probes or not self._probes[url].is_alive():
                thread = threading.Thread(target=self._probe, args=(url,), name="pawl store check", daemon=True)
                thread.start()
                self._probes[url] = thread
        for url in urls:
            self._probes[url].join(max(0.0, until - now()))

    def _probe(self, url: SplitResult) -> None:
        identity = Identity(None, None)
        with suppress(OSError, HTTPException, ValueError), closing(self._connect(url, PROBE_TIMEOUT)) as connection:
            connection.request("GET", url.path + "/livez")
            identity = Identity.of(connection.getresponse())
        # A server that is still waiting for its store names none, and neither does the proxy of a stopped one.
        if any(identity):
            self._identities[url] = identity
        else:
            self._identities.pop(url, None)


def _end_of_wait(timeout: float) -> float:
    """Leaves at least half of a request's timeout for the request itself."""
    return now() + min(MAX_WAIT, timeout / 2)
