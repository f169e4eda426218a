"""The client against a real server. The names say which promise of docs/internals/promises.md each test holds."""

import json
import os
import re
import signal
import socket
import subprocess
import sys
import threading
import time
import unittest
from datetime import date, datetime, timedelta, timezone
from unittest import mock

import pawl
from pawl import errors

from .servers import ROOT, Proxy, Server

#: Far more than anything here needs, in seconds, since other work may take the machine.
LIMIT = 30
#: A shorter LONGEST_POLL for tests of long waits, in seconds. A client has this long to repeat its request before it loses its
#: place in the queue, so the value must allow for the pauses of a busy machine.
POLL = 3


def until(holds) -> None:
    """Waits until something holds, and fails if it never does."""
    end = time.monotonic() + LIMIT
    while not holds():
        if time.monotonic() > end:
            raise AssertionError("it never came")
        time.sleep(0.02)


class ClientTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        cls.server = Server()
        cls.addClassCleanup(cls.server.close)
        token = mock.patch.dict(os.environ, {"PAWL_SERVER_TOKEN": "all"})
        token.start()
        cls.addClassCleanup(token.stop)

    def setUp(self) -> None:
        self.client = pawl.Client(self.server.url)
        self.lock = self.id().rsplit(".", 1)[1]

    def test_l1_max_hold_ends_the_lease_of_work_that_hangs(self) -> None:
        hung = self.client.acquire(self.lock, ttl=600, max_hold=0.2)
        with self.client.acquire(self.lock, wait=LIMIT):
            self.assertRaises(pawl.LeaseLostError, hung.release)
        for wrong in (0, -1, "1s"):
            self.assertRaisesRegex(pawl.InvalidArgumentError, "^max_hold", self.client.acquire, self.lock, max_hold=wrong)

    def test_a_holder_hears_a_request_to_finish_and_keeps_its_lease(self) -> None:
        with self.client.acquire(self.lock, ttl=6) as lease:
            self.assertEqual(0, self.client.request_finish(self.lock, lease.token + 1))
            self.assertEqual(1, self.client.request_finish(self.lock))
            self.assertTrue(lease.finish_requested.wait(LIMIT))
            lease.check()

    def proxy(self) -> Proxy:
        proxy = Proxy(self.server)
        self.addCleanup(proxy.close)
        return proxy

    def test_j1_one_of_several_gets_the_tick_of_a_job(self) -> None:
        tick = datetime(2026, 1, 31, 3, tzinfo=timezone.utc)
        self.client.acquire(self.lock, tick=tick).release()
        with self.assertRaises(pawl.TickDoneError):
            self.client.acquire(self.lock, tick=tick)
        self.client.acquire(self.lock, tick=tick + timedelta(hours=1)).release()

    def test_j1_a_doubtful_tick_is_refused_and_does_not_stop_the_job(self) -> None:
        ahead = datetime.now(timezone.utc) + timedelta(days=3)
        for tick in (datetime(2026, 1, 31, 3), ahead, time.time_ns(), "2026-01-31", 1.5, True, -1):
            with self.assertRaises(pawl.InvalidArgumentError, msg=repr(tick)):
                self.client.acquire(self.lock, tick=tick)
        self.client.acquire(self.lock, tick=date(2026, 1, 31)).release()
        with self.assertRaisesRegex(pawl.InvalidArgumentError, "unit"):
            self.client.acquire(self.lock, tick=1769817600)

    def test_j1_a_skipped_tick_differs_from_a_done_one_until_the_job_is_reset(self) -> None:
        self.client.acquire(self.lock, tick=2).release()
        for tick, later in ((2, None), (0, 2)):
            with self.assertRaises(pawl.TickDoneError) as raised:
                self.client.acquire(self.lock, tick=tick)
            self.assertEqual(later, raised.exception.later_tick_ms)
        self.assertEqual(2, self.client.reset_job(self.lock))
        self.client.acquire(self.lock, tick=0).release()

    def test_j1_a_skip_only_moves_forwards_and_replaces_done_tick(self) -> None:
        with self.assertRaisesRegex(pawl.PawlError, "is unknown"):
            self.client.skip_job(self.lock, 5)
        self.assertEqual(5, self.client.skip_job(self.lock, 5, create=True))
        with self.assertRaisesRegex(pawl.PawlError, "never goes back"):
            self.client.skip_job(self.lock, 4)
        with self.assertRaisesRegex(pawl.InvalidArgumentError, "skip_job"):
            self.client.reset_job(self.lock, done_tick=4)  # type: ignore[arg-type]
        with self.assertRaises(pawl.TickDoneError):
            self.client.acquire(self.lock, tick=5)

    def test_s4_a_forked_child_does_not_release_the_lock(self) -> None:
        program = """
import os, pawl, sys
with pawl.Client(sys.argv[1]).acquire(sys.argv[2], ttl=60):
    if os.fork() == 0:
        sys.exit(0)
    os.wait()
    try:
        pawl.Client(sys.argv[1]).acquire(sys.argv[2], wait=0)
    except pawl.HeldError:
        print("held")
"""
        command = [sys.executable, "-c", program, self.server.url, self.lock]
        self.assertEqual("held\n", subprocess.check_output(command, cwd=ROOT / "clients/python", text=True))
        self.assertEqual([], self.server.holders(self.lock))

    def test_s2_names_that_a_proxy_would_rewrite_are_locks_of_their_own(self) -> None:
        client = pawl.Client(self.proxy().url)
        leases = [client.acquire(name, wait=0) for name in (".", "..", "folded", "/folded", "folded/", "a//b", "a/b")]
        for lease in leases:
            lease.release()

    def test_l5_the_wait_bounds_the_time_limits_of_all_requests(self) -> None:
        limits = []

        def silent(connection) -> None:
            limits.append(connection.timeout)
            raise TimeoutError

        with mock.patch("http.client.HTTPConnection.connect", silent), self.assertRaises(pawl.EngineUnavailableError):
            self.client.acquire(self.lock, wait=0.2)
        self.assertLess(max(limits), 1.2)
        self.assertLessEqual(len(limits), 12)

    def test_an_error_shows_no_password(self) -> None:
        with self.assertRaises(pawl.InvalidArgumentError) as raised:
            pawl.Client("postgres://app:secret@db/app")
        self.assertNotIn("secret", str(raised.exception))

    def test_s1_each_grant_has_a_higher_token_and_is_given_back(self) -> None:
        tokens = []
        for _ in range(3):
            with self.client.acquire(self.lock) as lease:
                self.assertGreater(lease.remaining, 0)
                self.assertEqual([str(lease.token)], [each["token"] for each in self.server.holders(self.lock)])
                tokens.append(lease.token)
            self.assertEqual([], self.server.holders(self.lock))
            self.assertEqual(0, lease.remaining)
            lease.release()
        self.assertEqual(sorted(set(tokens)), tokens)

    def test_s1_any_name_is_a_name(self) -> None:
        for name in ("..", "a/b c?d=%2F#é"):
            with self.client.acquire(name):
                self.assertIn(name, [each["name"] for each in json.loads(self.server.get("/v1/locks"))["locks"]])

    def test_c2_a_lease_is_renewed_for_as_long_as_the_work_takes(self) -> None:
        with self.client.acquire(self.lock, ttl=4) as lease:
            time.sleep(4.2)
            lease.check()
            self.assertEqual(1, len(self.server.holders(self.lock)))

    def test_s6_a_refused_acquire_leaves_no_thread_and_no_session(self) -> None:
        # An earlier test may have left a spare session with its timer.
        until(lambda: not any(isinstance(each, threading.Timer) for each in threading.enumerate()))
        with self.client.acquire(self.lock, ttl=60):
            threads, sessions = threading.active_count(), self.server.sessions()
            for _ in range(10):
                with self.assertRaises(pawl.HeldError) as refused:
                    self.client.acquire(self.lock, ttl=60, wait=0)
                with mock.patch("pawl.lease.OVERTIME", LIMIT), self.assertRaises(pawl.AcquireTimeoutError):
                    self.client.acquire(self.lock, ttl=60, wait=0.01)
            self.assertEqual(str(os.getpid()), refused.exception.holders[0]["owner"]["pid"])
            until(lambda: threading.active_count() == threads)
            # There can be fewer sessions than before, because a session of another test may have ended meanwhile.
            self.assertLessEqual(self.server.sessions(), sessions)
        until(lambda: threading.active_count() == threads - 1)
        self.assertLessEqual(self.server.sessions(), sessions - 1)

    def test_s5_a_request_whose_answer_was_lost_is_repeated(self) -> None:
        proxy = self.proxy()
        for lost in ("/v1/sessions ", "/acquire", "/keepalive", "/release", "DELETE"):
            with self.subTest(lost):
                proxy.lose = lost
                with pawl.Client(proxy.url).acquire(self.lock, ttl=6, wait=0) as lease:
                    until(lambda: proxy.lose != "/keepalive")
                    self.assertEqual([str(lease.token)], [each["token"] for each in self.server.holders(self.lock)])
                self.assertEqual("", proxy.lose)
                self.assertEqual([], self.server.holders(self.lock))

    def test_s5_a_request_that_arrived_too_slowly_is_repeated(self) -> None:
        proxy = self.proxy()
        proxy.late = True
        with pawl.Client(proxy.url).acquire(self.lock, wait=0):
            self.assertFalse(proxy.late)

    def test_c4_a_lease_that_could_not_be_renewed_is_over_for_good(self) -> None:
        proxy = self.proxy()
        with self.assertRaises(pawl.LeaseLostError) as lost:
            with pawl.Client(proxy.url).acquire(self.lock, ttl=3) as lease:
                proxy.down = True
                until(lambda: lease.remaining == 0)
                proxy.down = False
                self.client.acquire(self.lock, wait=LIMIT).release()
                self.assertRaises(pawl.LeaseLostError, lease.check)
        self.assertEqual("PAWL_LEASE_LOST", lost.exception.code)

    def test_c4_a_holder_that_was_stopped_for_too_long_knows_it(self) -> None:
        program = (
            "import pawl, sys\n"
            "lease = pawl.Client(sys.argv[1]).acquire(sys.argv[2], ttl=3)\n"
            "print(lease.token, flush=True)\n"
            "sys.stdin.readline()\n"
            "print(lease.remaining)\n"
            "lease.release()\n"
        )
        command = [sys.executable, "-c", program, self.server.url, self.lock]
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
        with subprocess.Popen(command, text=True, **pipes) as holder:
            token = int(holder.stdout.readline())
            holder.send_signal(signal.SIGSTOP)
            with self.client.acquire(self.lock, wait=LIMIT) as lease:
                self.assertGreater(lease.token, token)
                holder.send_signal(signal.SIGCONT)
                said, failure = holder.communicate("\n")
        self.assertEqual("0.0\n", said)
        self.assertIn("LeaseLostError", failure)

    def test_s4_a_lock_that_was_taken_away_is_lost(self) -> None:
        with self.assertRaises(pawl.LeaseLostError):
            with self.client.acquire(self.lock, ttl=60) as lease:
                self.server.ask("POST", f"/v1/locks/{self.lock}/break", {"token": str(lease.token), "reason": "test"})
        lease = self.client.acquire(self.lock, ttl=3)
        self.server.ask("POST", f"/v1/locks/{self.lock}/break", {"token": str(lease.token), "reason": "test"})
        until(lambda: lease.remaining == 0)

    def test_l2_a_long_wait_keeps_its_place(self) -> None:
        order = []

        def work(name: str) -> None:
            with self.client.acquire(self.lock):
                order.append(name)

        waiters = [threading.Thread(target=work, args=(name,)) for name in ("first", "second")]
        with mock.patch("pawl.lease.LONGEST_POLL", POLL), self.client.acquire(self.lock):
            for count, waiter in enumerate(waiters, 1):
                waiter.start()
                until(lambda: json.loads(self.server.get(f"/v1/locks/{self.lock}"))["waiting"] == count)
                # At the release, only the first waiter has outlasted the server's limit for one request, which is two polls.
                time.sleep(1.2 * POLL)
        for waiter in waiters:
            waiter.join(LIMIT)
        self.assertEqual(["first", "second"], order)

    def test_l2_a_long_wait_stays_at_its_server(self) -> None:
        with socket.create_server(("127.0.0.1", 0)) as other:
            other.setblocking(False)
            client = pawl.Client(f"{self.server.url}, http://127.0.0.1:{other.getsockname()[1]}")
            waiter = threading.Thread(target=lambda: client.acquire(self.lock).release())
            with mock.patch("pawl.lease.LONGEST_POLL", POLL), self.client.acquire(self.lock):
                waiter.start()
                until(lambda: json.loads(self.server.get(f"/v1/locks/{self.lock}"))["waiting"] == 1)
                time.sleep(1.2 * POLL)
            waiter.join(LIMIT)
            with other.accept()[0] as probe:
                self.assertIn(b"GET /livez", probe.recv(100))
            self.assertRaises(BlockingIOError, other.accept)

    def test_l5_another_server_is_asked(self) -> None:
        with socket.create_server(("127.0.0.1", 0)) as silent, socket.create_server(("127.0.0.1", 0)) as closed:
            dead, mute = closed.getsockname()[1], silent.getsockname()[1]
            closed.close()
            urls = f"http://127.0.0.1:{dead}, http://127.0.0.1:{mute}, {self.server.url}"
            with mock.patch("pawl.lease.PATIENCE", 10), pawl.Client(urls).acquire(self.lock) as lease:
                self.assertGreater(lease.token, 0)
        with mock.patch("pawl.lease.PATIENCE", 0.2), self.assertRaises(pawl.EngineUnavailableError):
            pawl.Client(f"http://127.0.0.1:{dead}").acquire(self.lock)

    def test_c5_errors_are_typed(self) -> None:
        self.assertRaises(pawl.TtlTooShortError, self.client.acquire, self.lock, ttl=0.001)
        self.assertRaises(pawl.InvalidArgumentError, self.client.acquire, self.lock, ttl="10s")
        self.assertRaises(pawl.InvalidArgumentError, self.client.acquire, "")
        self.assertRaises(pawl.InvalidArgumentError, pawl.Client, "localhost:7295")
        with self.client.acquire(self.lock, permits=2), self.client.acquire(self.lock, permits=2):
            self.assertRaises(pawl.LockShapeError, self.client.acquire, self.lock)
        listed = re.findall(r"^\| `(PAWL_\w+)` *\| `(\w+)`", (ROOT / "docs/reference/errors.md").read_text(), re.MULTILINE)
        classes = [each for each in vars(errors).values() if isinstance(each, type) and "code" in vars(each)]
        own = {(each.code, each.__name__) for each in classes if each is not pawl.PawlError}
        self.assertGreater(len(own), 10)
        self.assertLessEqual(own, set(listed))

    def test_s12_each_call_counts_against_its_own_limit(self) -> None:
        with self.client.acquire(self.lock, permits=1), self.client.acquire(self.lock, permits=3, wait=0):
            self.assertRaises(pawl.HeldError, self.client.acquire, self.lock, permits=2, wait=0)

    def test_a_token_may_begin_with_a_byte_order_mark(self) -> None:
        client = pawl.Client(self.server.url, token="\ufeffci\r\n")
        client.acquire("ci:bom").release()
        self.assertRaises(pawl.ForbiddenError, client.acquire, "other")

    def test_a_token_that_cannot_be_sent_is_not_reported_as_an_outage(self) -> None:
        for token in ("\u201cci\u201d", "ci\nall"):
            self.assertRaisesRegex(pawl.InvalidArgumentError, "HTTP header", pawl.Client, self.server.url, token=token)

    def test_rights_come_with_the_token(self) -> None:
        self.assertRaises(pawl.UnauthenticatedError, pawl.Client(self.server.url, token="none").acquire, "ci:a")
        with mock.patch.dict(os.environ, {"PAWL_SERVER": self.server.url, "PAWL_SERVER_TOKEN": "ci"}):
            client = pawl.Client()
        client.acquire("ci:a").release()
        self.assertRaises(pawl.ForbiddenError, client.acquire, "other")


if __name__ == "__main__":
    unittest.main()
