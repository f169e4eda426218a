"""Scheduled jobs against a real server."""

from __future__ import annotations

import builtins
import json
import os
import socket
import sys
import time
import unittest
import warnings
from concurrent.futures import ThreadPoolExecutor
from datetime import date, datetime, timedelta, timezone
from typing import Any
from unittest import mock

import pawl

from .servers import Server


class JobsTest(unittest.TestCase):
    server: Server

    @classmethod
    def setUpClass(cls) -> None:
        cls.server = Server()
        cls.addClassCleanup(cls.server.close)

    def setUp(self) -> None:
        self.client = pawl.Client(self.server.url, token="all")
        self.job = self.id().rsplit(".", 1)[1]

    def runs(self, **options: Any) -> bool:
        try:
            with self.client.acquire(self.job, **options):
                return True
        except pawl.TickDoneError:
            return False

    def state(self) -> Any:
        return json.loads(self.server.get(f"/v1/locks/{self.job}"))["job"]

    def test_j9_a_paused_job_says_so_and_runs_again_after_it_is_resumed(self) -> None:
        self.assertTrue(self.runs(tick=1))
        with self.assertRaises(pawl.TickDoneError) as done:
            self.client.acquire(self.job, tick=1)
        self.assertFalse(done.exception.paused)
        self.server.ask("POST", f"/v1/locks/{self.job}/pause-job", {})
        for wait in (0, 5):
            with self.assertRaisesRegex(pawl.TickDoneError, "paused") as skipped:
                self.client.acquire(self.job, tick=2, wait=wait)
            self.assertTrue(skipped.exception.paused)
        self.server.ask("POST", f"/v1/locks/{self.job}/resume-job", {})
        self.assertTrue(self.runs(tick=2))

    def test_j1_one_of_several_runs_each_tick_of_an_interval(self) -> None:
        start = time.time()
        for minutes, expected in ((0, 1), (29, 0), (59, 1)):
            with mock.patch("time.time", return_value=start + 60 * minutes), ThreadPoolExecutor(3) as pool:
                ran = pool.map(lambda every: self.runs(every=every), (3600, 3600.0, timedelta(hours=1)))
                self.assertEqual(expected, sum(ran), minutes)

    @unittest.skipUnless(hasattr(time, "tzset"), "A process can't change its time zone on Windows.")
    def test_j1_a_date_or_an_instant_is_the_same_tick_in_every_time_zone(self) -> None:
        self.addCleanup(time.tzset)
        midnight = datetime(2024, 5, 1, tzinfo=timezone.utc)
        self.assertTrue(self.runs(tick=int(midnight.timestamp()) * 1000))
        for zone in ("CET-1", "EST5"):
            with mock.patch.dict(os.environ, TZ=zone):
                time.tzset()
                for tick in (date(2024, 5, 1), midnight, midnight.astimezone()):
                    self.assertFalse(self.runs(tick=tick), (zone, tick))

    def test_the_end_of_a_with_block_says_how_the_run_ended(self) -> None:
        self.runs(tick=1, overdue_after=60)
        self.assertEqual(("succeeded", 60_000), (self.state()["lastRun"]["outcome"], self.state()["overdueAfterMs"]))
        for tick, record_error, text in ((2, True, "ValueError: " + "x" * 487 + "…"), (3, False, None)):
            with self.assertRaises(ValueError), self.client.acquire(self.job, tick=tick, record_error=record_error):
                raise ValueError("x" * 1_000_000)
            last = self.state()["lastRun"]
            self.assertEqual(("failed", text), (last["outcome"], last.get("error")))
        self.client.acquire(self.job, tick=4).release()
        self.assertEqual("unknown", self.state()["lastRun"]["outcome"])

    def test_a_failed_run_names_the_causes_of_its_error(self) -> None:
        wrapped, quoting = RuntimeError("upload failed"), RuntimeError("upload failed: no route")
        wrapped.__cause__ = quoting.__cause__ = OSError("no route")
        cases: list[tuple[Exception, str]] = [
            (wrapped, "RuntimeError: upload failed: OSError: no route"),
            (quoting, "RuntimeError: upload failed: no route"),
        ]
        if sys.version_info >= (3, 11):
            group = builtins.ExceptionGroup("tasks", [KeyError("a"), TimeoutError()])
            cases.append((group, "ExceptionGroup: tasks (2 sub-exceptions): KeyError: 'a'; TimeoutError"))
        for tick, (error, text) in enumerate(cases, 1):
            with self.assertRaises(type(error)), self.client.acquire(self.job, tick=tick):
                raise error
            self.assertEqual(text, self.state()["lastRun"]["error"])

    def test_sys_exit_in_a_with_block_is_a_failed_run_even_with_status_0(self) -> None:
        """A job has to exit after its block (clients/python/README.md)."""
        # A SIGTERM handler that ends a job halfway often calls sys.exit(0). Recording that as a success would silence alerts.
        with self.assertRaises(SystemExit), self.client.acquire(self.job, tick=1):
            sys.exit(0)
        state = self.state()
        self.assertEqual(("failed", "SystemExit: 0"), (state["lastRun"]["outcome"], state["lastRun"]["error"]))
        self.assertIsNone(state["lastSuccessMs"])
        self.assertEqual([], self.server.holders(self.job))
        self.assertFalse(self.runs(tick=1))

    def test_j1_a_tick_stays_done_if_its_run_is_cut_off(self) -> None:
        self.client.acquire(self.job, tick=1, ttl=600, max_hold=0.1)
        self.client.acquire(self.job, wait=30).release()
        self.assertFalse(self.runs(tick=1))

    def test_a_tick_stays_open_if_its_waiter_gives_up_during_the_grant(self) -> None:
        wait = pawl.Lease._wait

        def interrupted(*arguments: Any) -> None:
            wait(*arguments)
            raise KeyboardInterrupt

        with mock.patch.object(pawl.Lease, "_wait", interrupted), self.assertRaises(KeyboardInterrupt):
            self.runs(tick=1)
        self.assertEqual([True, False], [self.runs(tick=1), self.runs(tick=1)])

    def test_j1_take_over_repeats_a_tick_until_a_run_succeeds(self) -> None:
        """With take_over, the next call repeats a run that has failed or crashed (clients/python/README.md)."""
        schedules: list[dict[str, Any]] = [{"tick": 1}, {"every": 3600}]
        for schedule in schedules:
            self.job += "+"
            options = {**schedule, "take_over": True, "wait": 30}
            for error in (OSError("503"), SystemExit()):
                with self.assertRaises(type(error)), self.client.acquire(self.job, **options):
                    raise error
            self.client.acquire(self.job, ttl=600, max_hold=0.1, **options)
            self.assertEqual([True, False], [self.runs(**options), self.runs(**options)])

    def test_with_take_over_release_frees_the_lock_and_says_that_the_tick_is_still_open(self) -> None:
        with self.assertRaisesRegex(pawl.InvalidArgumentError, "use a with block"):
            self.client.acquire(self.job, tick=1, take_over=True, ttl=600).release()
        self.assertTrue(self.runs(tick=1, take_over=True, wait=0))

    def test_a_run_that_was_asked_to_finish_has_failed_if_it_has_watched_the_event(self) -> None:
        for tick, take_over in ((1, False), (2, True)):
            with self.client.acquire(self.job, tick=tick, take_over=take_over, ttl=3) as lease:
                self.client.request_finish(self.job)
                self.assertTrue(lease.finish_requested.wait(30))
            last = self.state()["lastRun"]
            self.assertEqual("failed", last["outcome"])
            self.assertIn("may have stopped early", last["error"])
            self.assertEqual(take_over, self.runs(tick=tick, take_over=take_over))

    def test_a_run_is_done_if_nobody_has_asked_it_to_finish_or_it_has_not_watched_the_event(self) -> None:
        with self.client.acquire(self.job, tick=1, take_over=True) as lease:
            self.assertFalse(lease.finish_requested.is_set())
        self.assertFalse(self.runs(tick=1, take_over=True))
        with self.client.acquire(self.job, tick=2, take_over=True, ttl=3) as lease:
            self.client.request_finish(self.job)
            self.assertTrue(lease._finish_requested.wait(30))
        self.assertFalse(self.runs(tick=2, take_over=True))

    def test_owner_adds_to_the_host_and_the_process_id(self) -> None:
        self.runs(tick=1, owner={"tenant": "6"})
        self.assertEqual({"host": socket.gethostname(), "pid": str(os.getpid()), "tenant": "6"}, self.state()["lastRun"]["owner"])
        self.runs(tick=2, owner={"host": "worker"})
        self.assertEqual({"host": "worker", "pid": str(os.getpid())}, self.state()["lastRun"]["owner"])

    def test_an_interval_that_is_none_is_refused(self) -> None:
        for every in (0, -1, "1h", True, float("nan"), 1e9):
            with self.assertRaisesRegex(pawl.InvalidArgumentError, "^every must be"):
                self.runs(every=every)
        for options in ({"every": 60, "tick": 1}, {"overdue_after": 60}, {"take_over": True}, {"tick": 1, "take_over": "no"}):
            with self.assertRaises(pawl.InvalidArgumentError):
                self.runs(**options)

    def test_a_tick_that_looks_like_the_present_time_gets_one_warning(self) -> None:
        now = int(time.time()) + 0.123
        with warnings.catch_warnings(record=True) as caught, mock.patch("time.time", return_value=now):
            warnings.simplefilter("always", RuntimeWarning)
            self.runs(tick=int(now) * 1000)
            self.assertEqual([], caught)
            for _ in range(2):
                self.runs(tick=datetime.fromtimestamp(now, timezone.utc))
        self.assertEqual([__file__], [warning.filename for warning in caught])
