"""A lease never seems to last longer here than it does at the server."""

import threading
import time
import unittest
from typing import Any
from unittest import mock

import pawl
from pawl.clock import now
from pawl.servers import Servers

from .servers import Server


class DeadlineTest(unittest.TestCase):
    server: Server

    @classmethod
    def setUpClass(cls) -> None:
        cls.server = Server()
        cls.addClassCleanup(cls.server.close)

    def setUp(self) -> None:
        self.client = pawl.Client(self.server.url, token="all")

    def test_c1_the_ttl_counts_from_when_a_renewal_was_sent(self) -> None:
        ask, responded = Servers.ask, threading.Event()

        def respond_late(*args: Any) -> Any:
            response = ask(*args)
            time.sleep(0.5)
            responded.set()
            return response

        with self.client.acquire("late", ttl=6) as lease, mock.patch.object(Servers, "ask", respond_late):
            self.assertTrue(responded.wait(30))
            time.sleep(0.1)
            self.assertLessEqual(lease.remaining, 5.5)

    def test_c1_the_first_ttl_counts_from_when_the_session_was_requested(self) -> None:
        ask = Servers.ask

        def respond_late(*args: Any) -> Any:
            response = ask(*args)
            time.sleep(0.3)
            return response

        with mock.patch.object(Servers, "ask", respond_late):
            lease = self.client.acquire("first", ttl=60)
        with lease:
            self.assertLessEqual(lease.remaining, 59.4)

    def test_c1_a_renewal_that_succeeds_after_the_deadline_does_not_revive_the_lease(self) -> None:
        ask, responded, skipped = Servers.ask, threading.Event(), [0.0]

        def respond_after_deadline(*args: Any) -> Any:
            response = ask(*args)
            skipped[0] += lease.remaining
            responded.set()
            return response

        lease = self.client.acquire("revived", ttl=6)
        with mock.patch("pawl.lease.now", lambda: now() + skipped[0]), mock.patch.object(Servers, "ask", respond_after_deadline):
            self.assertTrue(responded.wait(30))
            time.sleep(0.1)
            self.assertRaises(pawl.LeaseLostError, lease.check)

    def test_c4_a_lease_has_ended_before_its_release_is_sent(self) -> None:
        ask, remaining = Servers.ask, set()

        def record(*args: Any) -> Any:
            remaining.add(lease.remaining)
            return ask(*args)

        lease = self.client.acquire("released", ttl=60)
        with mock.patch.object(Servers, "ask", record):
            lease.release()
        self.assertEqual({0}, remaining)

    @unittest.skipUnless(hasattr(time, "CLOCK_BOOTTIME"), "Only Linux has a separate clock that counts sleep.")
    def test_c1_a_lease_ends_while_the_machine_sleeps(self) -> None:
        lease, read = self.client.acquire("asleep", ttl=600), time.clock_gettime
        with mock.patch("time.clock_gettime", lambda clock: read(clock) + (600 if clock == time.CLOCK_BOOTTIME else 0)):
            self.assertRaises(pawl.LeaseLostError, lease.check)
