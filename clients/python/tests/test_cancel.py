"""Ending a waiting acquire with its `cancel` event."""

from __future__ import annotations

import json
import socket
import threading
import time
import unittest
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any
from unittest import mock

import pawl

from .servers import Proxy, Server

#: The tests make each request last much longer than this, so only a canceled call ends within it.
LIMIT = 30


class CancelTest(unittest.TestCase):
    server: Server

    @classmethod
    def setUpClass(cls) -> None:
        cls.server = Server()
        cls.addClassCleanup(cls.server.close)

    def setUp(self) -> None:
        self.name = self.id().rsplit(".", 1)[1]
        self.client = pawl.Client(self.server.url, token="all")
        self.cancel = threading.Event()
        self.pool = ThreadPoolExecutor(1)
        self.addCleanup(self.pool.shutdown)
        self.addCleanup(self.cancel.set)

    def start(self, url: str = "", **options: Any) -> Future[pawl.Lease]:
        client = pawl.Client(url or self.server.url, token="all")
        return self.pool.submit(client.acquire, self.name, ttl=600, cancel=self.cancel, **options)

    def state(self) -> Any:
        return json.loads(self.server.get(f"/v1/locks/{self.name}"))

    def until(self, is_true: Callable[[], object]) -> None:
        deadline = time.monotonic() + LIMIT
        while not is_true():
            self.assertLess(time.monotonic(), deadline)
            time.sleep(0.01)

    def assert_aborted(self, call: Future[pawl.Lease]) -> None:
        with self.assertRaises(pawl.PawlError) as caught:
            call.result(LIMIT)
        self.assertEqual(("PAWL_ACQUIRE_ABORTED", False), (caught.exception.code, caught.exception.retryable))

    def test_s6_a_cancel_ends_a_long_poll_and_leaves_the_queue(self) -> None:
        calls: list[dict[str, Any]] = [{"wait": 55}, {"tick": 1, "wait": 55}]
        with self.client.acquire(self.name, ttl=600), mock.patch("pawl.lease.LONGEST_POLL", 100):
            for options in calls:
                self.cancel.clear()
                call = self.start(**options)
                self.until(lambda: self.state()["waiting"] == 1)
                self.cancel.set()
                self.assert_aborted(call)
                self.until(lambda: self.state()["waiting"] == 0)
        self.assertEqual([], self.state()["holders"])
        self.until(lambda: not any(each.name.endswith(" request") for each in threading.enumerate()))

    def test_s6_j2_a_cancel_that_races_with_the_grant_leaves_no_lock_and_an_open_tick(self) -> None:
        for tick in range(1, 21):
            self.cancel.clear()
            holder = self.client.acquire(self.name, ttl=600)
            call = self.start(tick=tick, wait=50)
            self.until(lambda: self.state()["waiting"] == 1)
            # The waiter only looks at the event now and then, so its grant comes before, during or after its cleanup.
            self.cancel.set()
            time.sleep(0.003 * tick)
            holder.release()
            self.assert_aborted(call)
            self.client.acquire(self.name, tick=tick, wait=LIMIT).release()

    def test_s6_j2_a_cancel_gives_back_a_grant_whose_response_has_not_arrived(self) -> None:
        proxy = Proxy(self.server)
        self.addCleanup(proxy.close)
        self.addCleanup(proxy.resume.set)
        proxy.delay = "/acquire"
        call = self.start(proxy.url, tick=1, wait=50)
        self.until(lambda: self.state()["holders"])
        self.cancel.set()
        self.assert_aborted(call)
        self.client.acquire(self.name, tick=1, wait=LIMIT).release()

    def test_l5_a_cancel_ends_the_retries_of_a_job_during_an_outage(self) -> None:
        with socket.create_server(("127.0.0.1", 0)) as silent:
            call = self.start(f"http://127.0.0.1:{silent.getsockname()[1]}", tick=1, wait=3600)
            with silent.accept()[0]:
                self.cancel.set()
                self.assert_aborted(call)

    def test_an_event_that_is_already_set_acquires_nothing(self) -> None:
        self.cancel.set()
        self.assert_aborted(self.start())
        self.assertEqual([], self.state()["holders"])

    def test_the_event_has_no_effect_on_a_lease_and_hides_no_other_error(self) -> None:
        with self.start().result(LIMIT) as lease:
            self.assertIsInstance(self.start(wait=0).exception(LIMIT), pawl.HeldError)
            self.cancel.set()
            lease.check()
        self.assertEqual([], self.state()["holders"])

    def test_cancel_must_be_an_event(self) -> None:
        wrong: Any = self.cancel.is_set
        with self.assertRaisesRegex(pawl.InvalidArgumentError, "^cancel must be a threading.Event"):
            self.client.acquire(self.name, cancel=wrong)
