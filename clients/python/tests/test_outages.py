"""Which calls keep trying through an outage, and which errors are worth another attempt."""

from __future__ import annotations

import json
import time
import unittest
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any
from unittest import mock

import pawl
from pawl import outages
from pawl.servers import Servers

from .servers import Proxy, Server


class OutagesTest(unittest.TestCase):
    server: Server

    @classmethod
    def setUpClass(cls) -> None:
        cls.server = Server()
        cls.addClassCleanup(cls.server.close)

    def setUp(self) -> None:
        self.job = self.id().rsplit(".", 1)[1]
        self.proxy = Proxy(self.server)
        self.addCleanup(self.proxy.close)
        self.pool = ThreadPoolExecutor(8)
        self.addCleanup(self.pool.shutdown)
        self.client = pawl.Client(self.proxy.url, token="all")

    def runs(self, **options: Any) -> bool:
        try:
            with self.client.acquire(self.job, **options):
                return True
        except pawl.TickDoneError:
            return False

    def state(self) -> Any:
        return json.loads(self.server.get(f"/v1/locks/{self.job}"))

    def until(self, is_true: Callable[[], object]) -> None:
        deadline = time.monotonic() + 30
        while not is_true():
            self.assertLess(time.monotonic(), deadline)
            time.sleep(0.02)

    def test_j2_only_a_job_with_a_wait_outlasts_an_outage_and_it_keeps_its_tick(self) -> None:
        """A job with an explicit wait survives an outage (clients/python/README.md)."""
        self.proxy.down = True
        jobs = [self.pool.submit(self.runs, every=3600, wait=60) for _ in range(3)]
        others: list[dict[str, int]] = [{"every": 3600}, {"every": 3600, "wait": 0}, {"wait": 60}, {}]
        for other in [self.pool.submit(self.runs, **options) for options in others]:
            self.assertIsInstance(other.exception(30), pawl.EngineUnavailableError)
        time.sleep(0.5)
        back_ms = time.time() * 1000
        self.proxy.down = False
        self.assertEqual(1, sum(job.result() for job in jobs))
        self.assertLess(self.state()["job"]["lastRun"]["tickMs"], back_ms - 400)

    def test_j2_a_job_gives_up_when_its_wait_or_the_longest_outage_is_over(self) -> None:
        self.proxy.down = True
        self.assertRaises(pawl.EngineUnavailableError, self.runs, tick=1, wait=0.1)
        with mock.patch.object(outages, "LONGEST_OUTAGE", 0.3):
            self.assertRaises(pawl.EngineUnavailableError, self.runs, tick=1, wait=3600)

    def test_j2_a_rejected_token_ends_a_job_that_may_wait(self) -> None:
        with self.assertRaises(pawl.UnauthenticatedError):
            pawl.Client(self.proxy.url, token="wrong").acquire(self.job, tick=1, wait=3600)

    def test_j2_a_waiting_job_asks_again_if_its_session_expires_in_an_outage(self) -> None:
        with pawl.Client(self.server.url, token="all").acquire(self.job, ttl=60):
            job = self.pool.submit(self.runs, tick=1, wait=60, ttl=3)
            self.until(lambda: self.state()["waiting"] == 1)
            self.proxy.down = True
            self.until(lambda: self.state()["waiting"] == 0)
        self.proxy.down = False
        self.assertTrue(job.result())

    def test_j2_a_grant_that_got_lost_in_an_outage_is_not_reported_as_done(self) -> None:
        self.proxy.lose, self.proxy.fails_with_loss = "/acquire", True
        job = self.pool.submit(self.runs, tick=1, wait=60, ttl=3)
        self.until(lambda: (self.state().get("job") or {}).get("lastRun"))
        self.proxy.down = False
        with self.assertRaises((pawl.EngineUnavailableError, pawl.SessionEndedError)) as caught:
            job.result()
        # A retry would hide the loss, so the client mustn't suggest one. The server's own errors keep their flag.
        self.assertEqual(caught.exception.answer.get("retryable", False), caught.exception.retryable)

    def test_j2_a_tick_that_another_instance_took_and_lost_is_done_after_an_outage(self) -> None:
        direct = pawl.Client(self.server.url, token="all")
        with direct.acquire(self.job, ttl=60):
            job = self.pool.submit(self.runs, tick=1, wait=60, ttl=3)
            self.until(lambda: self.state()["waiting"] == 1)
            self.proxy.down = True
            self.until(lambda: self.state()["waiting"] == 0)
        direct.acquire(self.job, tick=1, owner={"name": "winner"}, max_hold=0.1)
        self.until(lambda: self.state()["job"]["lastRun"])
        self.assertEqual("lost", self.state()["job"]["lastRun"]["outcome"])
        self.proxy.down = False
        self.assertFalse(job.result())

    def test_j2_a_lost_grant_is_not_reported_as_done_if_its_session_expires_between_two_retries(self) -> None:
        def pause_until_expired(_: float) -> None:
            self.until(lambda: (self.state().get("job") or {}).get("lastRun"))
            # A server of 0.8.0 or older responds to the retry with "tick done" unless it knows that the session has ended.
            with self.assertRaises(pawl.TickDoneError) as done:
                pawl.Client(self.server.url, token="all").acquire(self.job, tick=1, wait=0)
            retry = mock.patch("pawl.lease.about_lock", side_effect=done.exception)
            retry.start()
            self.addCleanup(retry.stop)
            self.proxy.down = False

        self.proxy.lose, self.proxy.fails_with_loss = "/acquire", True
        paused = mock.patch("pawl.lease.time", mock.Mock(wraps=time, sleep=pause_until_expired))
        with paused, self.assertRaises((pawl.EngineUnavailableError, pawl.SessionEndedError)) as caught:
            self.runs(tick=1, wait=60, ttl=3)
        self.assertFalse(caught.exception.retryable)

    def is_retryable(self) -> bool:
        with self.assertRaises(pawl.EngineUnavailableError) as caught:
            self.runs(wait=0.1)
        return caught.exception.retryable

    def test_c5_an_outage_is_retryable(self) -> None:
        self.proxy.rejects = 502
        self.assertTrue(self.is_retryable())
        self.proxy.down = True
        self.assertTrue(self.is_retryable())

    def test_u1_a_wrong_url_is_not_retryable(self) -> None:
        self.proxy.rejects = 404
        for url in (self.proxy.url, self.server.url.replace("http:", "https:")):
            # This call only tries once, so a slow machine can't turn its last attempt into a timeout.
            with self.assertRaises(pawl.EngineUnavailableError) as caught:
                Servers([url], "all", None).ask("POST", "/v1/sessions", {}, 30)
            self.assertFalse(caught.exception.retryable)

    def test_j2_an_outage_is_not_retryable_if_the_job_may_have_got_its_tick(self) -> None:
        for wait in (0, 5):
            self.proxy.down, self.proxy.lose, self.proxy.fails_with_loss = False, "/acquire", True
            with self.assertRaises(pawl.EngineUnavailableError) as caught:
                self.client.acquire(f"{self.job} {wait}", tick=1, wait=wait, ttl=3)
            self.assertFalse(caught.exception.retryable)

    def test_j2_with_take_over_a_grant_that_got_lost_in_an_outage_is_repeated(self) -> None:
        self.proxy.lose, self.proxy.fails_with_loss = "/acquire", True
        job = self.pool.submit(self.runs, tick=1, take_over=True, wait=60, ttl=3)
        self.until(lambda: (self.state().get("job") or {}).get("lastRun"))
        self.proxy.down = False
        self.assertTrue(job.result())

    def test_j1_an_outage_is_not_retryable_with_every_because_a_retry_would_have_a_new_tick(self) -> None:
        self.proxy.down = True
        calls: list[dict[str, float]] = [{"every": 60}, {"every": 60, "wait": 0.1}, {"tick": 1, "wait": 0.1}]
        retryable = []
        for job in [self.pool.submit(self.runs, **options) for options in calls]:
            with self.assertRaises(pawl.EngineUnavailableError) as caught:
                job.result()
            retryable.append(caught.exception.retryable)
        self.assertEqual([False, False, True], retryable)

    def test_f2_a_call_that_could_reach_the_next_holder_is_not_retryable(self) -> None:
        self.proxy.down = True
        for call in (self.client.request_finish, self.client.reset_job):
            with self.assertRaises(pawl.EngineUnavailableError) as caught:
                call(self.job)
            self.assertFalse(caught.exception.retryable)

    def test_c5_a_request_that_is_too_large_is_not_retryable(self) -> None:
        direct = pawl.Client(self.server.url, token="all")
        with self.assertRaisesRegex(pawl.LimitError, "bodyBytes") as body:
            direct.acquire(self.job, owner={"note": "x" * 66_000})
        with self.assertRaisesRegex(pawl.LimitError, "headerBytes") as headers:
            direct.acquire("x" * 17_000)
        self.assertEqual([False, False], [body.exception.retryable, headers.exception.retryable])

    def test_u1_a_request_that_is_too_large_for_one_proxy_goes_to_the_next_server(self) -> None:
        self.proxy.rejects = 431
        self.client = pawl.Client([self.proxy.url, self.server.url], token="all")
        self.assertTrue(self.runs(wait=0))

    def test_c5_a_proxy_that_rejects_a_request_as_too_large_is_no_outage(self) -> None:
        for status in (413, 431):
            self.proxy.rejects = status
            with self.assertRaisesRegex(pawl.LimitError, f"too large .status {status}") as caught:
                self.runs(tick=1, wait=3600)
            self.assertFalse(caught.exception.retryable)
