"""A busy client passes a session on from one lease to the next, and no lease may suffer from that."""

from __future__ import annotations

import copy
import os
import pickle
import subprocess
import sys
import threading
import time
import unittest
from typing import Any
from unittest import mock

import pawl
from pawl.lease import DRIFT
from pawl.servers import Servers

from .servers import ROOT, Proxy, Server
from .test_client import until

TTL = 600


class SpareSessionsTest(unittest.TestCase):
    server: Server

    @classmethod
    def setUpClass(cls) -> None:
        cls.server = Server()
        cls.addClassCleanup(cls.server.close)

    def setUp(self) -> None:
        self.proxy = Proxy(self.server)
        self.addCleanup(self.proxy.close)
        self.client = pawl.Client(self.proxy.url, token="all")
        self.name = self.id().rsplit(".", 1)[1]
        # On a busy machine, a session could otherwise be too old.
        self.patch("pawl._spare_sessions.MAX_AGE", TTL)
        self.patch("pawl._spare_sessions.MAX_TTL", TTL)
        self.requests: list[str] = []
        ask = Servers.ask

        def record(servers: Servers, method: str, path: str, *rest: Any) -> object:
            if servers is self.client._servers:
                self.requests.append(method if method == "DELETE" else path.rsplit("/", 1)[1])
            return ask(servers, method, path, *rest)

        self.patch("pawl.servers.Servers.ask", record)

    def tearDown(self) -> None:
        for thread in threading.enumerate():
            if isinstance(thread, threading.Timer):
                thread.cancel()
        self.client._spares._spare.clear()

    def patch(self, target: str, value: object) -> None:
        patch = mock.patch(target, value)
        patch.start()
        self.addCleanup(patch.stop)

    def lock(self, ttl: float = TTL, **options: Any) -> str:
        """Takes and releases a lock, and returns the session that held it."""
        with self.client.acquire(self.name, ttl=ttl, **options) as lease:
            return lease._session

    def spare(self) -> str:
        """Makes the client busy, and returns the session that it keeps."""
        self.lock()
        return self.lock()

    def is_open(self, session: str) -> bool:
        return "PAWL_SESSION_ENDED" not in self.server.ask("POST", f"/v1/sessions/{session}/keepalive", {})

    def test_a_busy_client_takes_a_lock_in_two_requests(self) -> None:
        self.spare()
        self.requests.clear()
        for _ in range(5):
            self.lock(max_hold=TTL)
        self.assertEqual(self.requests, ["acquire", "release"] * 5)

    def test_s2_a_copy_of_a_client_has_its_own_sessions_and_connections(self) -> None:
        session = self.spare()
        for client in (copy.deepcopy(self.client), pickle.loads(pickle.dumps(self.client))):
            with client.acquire(self.name, ttl=TTL) as lease:
                self.assertNotEqual(lease._session, session)

    def test_a_single_lock_leaves_no_session(self) -> None:
        self.assertFalse(self.is_open(self.lock()))

    def test_closes_a_spare_session_that_nobody_takes(self) -> None:
        self.patch("pawl._spare_sessions.MAX_AGE", 2)
        session = self.spare()
        until(lambda: not self.is_open(session))

    def test_closes_a_spare_session_when_python_exits_but_not_when_a_forked_child_does(self) -> None:
        program = """
import os, pawl, sys
pawl._spare_sessions.MAX_AGE = pawl._spare_sessions.MAX_TTL = 600
client = pawl.Client(sys.argv[1], token="all")
for _ in range(3):
    if os.fork() == 0:
        sys.exit(0)
    os.wait()
    with client.acquire("exit", ttl=600) as lease:
        print(lease._session, flush=True)
"""
        command = [sys.executable, "-W", "ignore", "-c", program, self.server.url]
        _, second, third = subprocess.check_output(command, cwd=ROOT / "clients/python", text=True).split()
        self.assertEqual(second, third)
        self.assertFalse(self.is_open(third))

    def test_keeps_no_session_with_a_long_ttl(self) -> None:
        self.lock()
        self.assertFalse(self.is_open(self.lock(ttl=TTL + 1)))

    def test_s2_does_not_close_a_session_that_grows_old_while_a_lease_uses_it(self) -> None:
        self.patch("pawl._spare_sessions.MAX_AGE", 2)
        self.spare()
        with self.client.acquire(self.name, ttl=TTL) as lease:
            time.sleep(2.2)
            self.assertEqual(len(self.server.holders(self.name)), 1)
        self.assertFalse(self.is_open(lease._session))

    def test_s2_never_passes_on_a_session_that_has_sent_a_keepalive(self) -> None:
        self.lock()
        with self.client.acquire(self.name, ttl=6) as lease:
            until(lambda: "keepalive" in self.requests)
        self.assertFalse(self.is_open(lease._session))

    def test_s2_never_passes_on_a_session_whose_max_hold_ends_during_the_release(self) -> None:
        self.spare()
        lease = self.client.acquire(self.name, ttl=TTL, max_hold=TTL)
        session = lease._session
        with mock.patch("pawl.lease.now", lambda: lease._hold_until + (1 if lease._over.is_set() else -1000)):
            lease.release()
        self.assertFalse(self.is_open(session))

    def test_never_passes_on_a_session_whose_release_was_not_confirmed(self) -> None:
        self.spare()
        self.patch("pawl.lease.PATIENCE", 0.2)
        with self.client.acquire(self.name, ttl=TTL):
            self.proxy.down = True
        self.assertEqual(self.requests[-1], "DELETE")
        self.assertIsNone(self.client._spares.take(TTL))

    def test_c4_a_lease_counts_its_ttl_from_the_opening_of_its_session(self) -> None:
        self.spare()
        time.sleep(1)
        with self.client.acquire(self.name, ttl=TTL) as lease:
            self.assertLess(lease.remaining, TTL * DRIFT - 1)

    def test_a_job_and_a_lease_with_another_ttl_get_their_own_sessions(self) -> None:
        session = self.spare()
        self.assertNotEqual(self.lock(ttl=TTL - 1), session)
        self.name += "-job"
        self.assertFalse(self.is_open(self.lock(tick=1)))
        self.assertTrue(self.is_open(session))

    def test_opens_a_new_session_if_the_store_has_lost_the_spare_one(self) -> None:
        for wait in (0, 30, None):
            session = self.spare()
            self.server.ask("DELETE", f"/v1/sessions/{session}", {})
            self.assertNotEqual(self.lock(wait=wait), session)

    def test_s2_leases_that_overlap_never_share_a_session(self) -> None:
        self.spare()
        all_hold, sessions = threading.Barrier(4, timeout=60), []

        def work(name: str) -> None:
            for _ in range(3):
                with self.client.acquire(name, ttl=TTL) as lease:
                    sessions.append(lease._session)
                    all_hold.wait()
                all_hold.wait()

        threads = [threading.Thread(target=work, args=(f"{self.name}-{i}",)) for i in range(4)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        self.assertEqual([len(set(sessions[i : i + 4])) for i in (0, 4, 8)], [4, 4, 4])

    @unittest.skipUnless(hasattr(os, "fork"), "needs fork")
    def test_s2_a_forked_process_leaves_its_parents_session_alone(self) -> None:
        session = self.spare()
        pid = os.fork()
        if pid == 0:
            code = 1
            try:
                code = int(self.lock() == session)
            finally:
                os._exit(code)
        self.assertEqual(os.waitpid(pid, 0)[1], 0)
        self.assertEqual(self.lock(), session)
