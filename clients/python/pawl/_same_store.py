"""Checks that the servers in a list share a store. Otherwise each would grant the same lock."""

from __future__ import annotations

import threading
from contextlib import closing, suppress
from http.client import HTTPConnection, HTTPException
from typing import Callable
from urllib.parse import SplitResult

from .clock import now

#: The response header in which a server names its store.
HEADER = "Pawl-Store"
#: How long the other servers have to respond, in seconds. Only a silent one takes this long.
PROBE_TIMEOUT = 0.25


class SameStoreCheck:
    """A server on SQLite or in memory names its store as ORIGIN.COPY, and any other only names the kind of its database.

    Servers that are running must agree completely. One that has stopped only has to have had the same origin, because the rest
    changes with a reboot or a restore.
    """

    def __init__(self, urls: list[SplitResult], connect: Callable[[SplitResult, float], HTTPConnection]) -> None:
        self._urls = urls
        self._connect = connect
        self._last_used: tuple[SplitResult, str] | None = None

    def find_stranger(self, url: SplitResult, store: str | None) -> SplitResult | None:
        """Returns a server whose store isn't the one that `url` has just named, if there is one."""
        last = self._last_used
        if store is None or last == (url, store):
            return None
        origin, _, copy = store.partition(".")
        former = last[0] if last and last[0] != url and last[1].partition(".")[0] != origin else None
        if copy or former:
            others = [other for other in self._urls if other != url]
            stores = self._stores_at(others)
            for other in others:
                if stores[other] != store if other in stores else other == former:
                    return other
        self._last_used = (url, store)
        return None

    def _stores_at(self, urls: list[SplitResult]) -> dict[SplitResult, str]:
        """Leaves out the servers that are down, or don't say."""
        stores: dict[SplitResult, str] = {}

        def ask(url: SplitResult) -> None:
            with suppress(OSError, HTTPException, ValueError), closing(self._connect(url, PROBE_TIMEOUT)) as connection:
                connection.request("GET", url.path + "/livez")
                store = connection.getresponse().getheader(HEADER)
                if store is not None:
                    stores[url] = store

        # A socket's timeout doesn't cover looking up its host, so each request gets a thread.
        threads = [threading.Thread(target=ask, args=(url,), daemon=True) for url in urls]
        until = now() + PROBE_TIMEOUT
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join(max(0.0, until - now()))
        return dict(stores)
