"""Lets another thread, or a signal handler, end an acquire that is waiting for a server."""

from __future__ import annotations

import socket
import threading
from collections.abc import Callable
from concurrent.futures import Future, wait
from contextlib import suppress
from http.client import HTTPConnection
from typing import TypeVar

from .errors import AcquireAbortedError, InvalidArgumentError

T = TypeVar("T")

#: How often a waiting call looks at its event, in seconds.
POLL_INTERVAL = 0.05


class Cancellation:
    """The `cancel` option of one acquire.

    It polls the event instead of waiting on it. `Event.wait` takes a lock that `Event.set` needs too, so a signal handler that
    interrupted it could deadlock.
    """

    def __init__(self, name: str, event: threading.Event | None) -> None:
        if event is not None and not callable(getattr(event, "is_set", None)):
            raise InvalidArgumentError(f"cancel must be a threading.Event, but was {event!r}.")
        self._name = name
        self._event = event
        #: Stays true even if the application clears its event, because the abandoned request must not continue.
        self._is_abandoned = False
        self._socket: socket.socket | None = None
        self._socket_lock = threading.Lock()

    def check(self) -> None:
        """Raises AcquireAbortedError if the acquire has been canceled."""
        if self._is_abandoned or (self._event is not None and self._event.is_set()):
            raise AcquireAbortedError(f"The wait for the lock {self._name!r} was aborted, because its cancel event was set.")

    def run(self, request: Callable[[], T]) -> T:
        """Returns the result of `request`, or abandons it and raises AcquireAbortedError.

        The request runs in a thread of its own, because Python can't interrupt a DNS lookup or an attempt to connect.
        """
        if self._event is None:
            return request()
        self.check()
        outcome: Future[T] = Future()
        threading.Thread(target=_settle, args=(outcome, request), name=f"pawl {self._name} request", daemon=True).start()
        try:
            while not wait([outcome], POLL_INTERVAL).done:
                self.check()
        except BaseException:
            self._abandon()
            raise
        return outcome.result()

    def connect(self, connection: HTTPConnection) -> None:
        """Opens the connection of a request. Raises AcquireAbortedError if the request must no longer be sent."""
        if self._event is None:
            return
        if connection.sock is None:
            connection.connect()
        with self._socket_lock:
            self.check()
            self._socket = connection.sock

    def forget_connection(self) -> None:
        """Call this when the request has ended, because another one may use its connection next."""
        # Without an event, all threads share this object, and a forked process may have inherited its lock while it was held.
        if self._event is not None:
            with self._socket_lock:
                self._socket = None

    def _abandon(self) -> None:
        """Hangs up, which ends the request's thread, and keeps the server from asking the store again on its behalf."""
        with self._socket_lock, suppress(OSError):
            self._is_abandoned = True
            if self._socket is not None:
                # The method of a TLS socket would also discard state that the other thread is using.
                socket.socket.shutdown(self._socket, socket.SHUT_RDWR)


#: For the requests that nobody can cancel.
NEVER = Cancellation("", None)


def _settle(outcome: Future[T], request: Callable[[], T]) -> None:
    try:
        outcome.set_result(request())
    except BaseException as error:  # noqa: BLE001 (the waiting thread raises it)
        outcome.set_exception(error)
