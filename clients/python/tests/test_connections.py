"""The client reuses its connections, and no call may suffer from that."""

import os
import socket
import threading
import time
import unittest
from contextlib import suppress
from unittest import mock

import pawl

from .servers import Server


class Relay:
    """Passes connections on to a server, and counts them."""

    def __init__(self, port: int) -> None:
        self._port = port
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.url = f"http://127.0.0.1:{self._listener.getsockname()[1]}"
        self.clients: list[socket.socket] = []
        #: Whether to hang up on each request but the first of a connection, as if its idle time had run out at that moment.
        self.closes_on_reuse = False
        #: The connections whose requests go nowhere, as when a load balancer has lost a node.
        self.silent: list[socket.socket] = []
        self.is_frozen = False
        threading.Thread(target=self._accept, daemon=True).start()

    def hang_up(self) -> None:
        for client in self.clients:
            with suppress(OSError):
                client.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        self.hang_up()
        self._listener.close()

    def _accept(self) -> None:
        with suppress(OSError):
            while True:
                client, _ = self._listener.accept()
                self.clients.append(client)
                threading.Thread(target=self._serve, args=(client,), daemon=True).start()

    def _serve(self, client: socket.socket) -> None:
        has_response = threading.Event()
        with client, socket.create_connection(("127.0.0.1", self._port)) as server, suppress(OSError):
            threading.Thread(target=self._respond, args=(server, client, has_response), daemon=True).start()
            while (data := client.recv(65536)) and not (self.closes_on_reuse and has_response.is_set()):
                if not self.is_frozen and client not in self.silent:
                    server.sendall(data)
            for each in (client, server):
                each.shutdown(socket.SHUT_RDWR)

    def _respond(self, server: socket.socket, client: socket.socket, has_response: threading.Event) -> None:
        with suppress(OSError):
            while data := server.recv(65536):
                has_response.set()
                client.sendall(data)


class ConnectionsTest(unittest.TestCase):
    server: Server

    @classmethod
    def setUpClass(cls) -> None:
        cls.server = Server()
        cls.addClassCleanup(cls.server.close)

    def setUp(self) -> None:
        self.relay = Relay(self.server.port)
        self.addCleanup(self.relay.close)
        self.client = pawl.Client(self.relay.url, token="all")
        # On a busy machine, a connection could otherwise be idle for too long.
        patch = mock.patch("pawl._connections.MAX_IDLE", 600.0)
        patch.start()
        self.addCleanup(patch.stop)

    def lock(self, name: str = "x") -> int:
        with self.client.acquire(name, ttl=600, wait=0) as lease:
            return lease.token

    def test_takes_many_locks_on_one_connection(self) -> None:
        for _ in range(3):
            self.lock()
        with self.client.acquire("x", ttl=600, cancel=threading.Event()):
            pass
        self.assertEqual(len(self.relay.clients), 1)

    def test_replaces_a_connection_that_has_been_idle_for_too_long(self) -> None:
        self.lock()
        with mock.patch("pawl._connections.now", lambda: time.monotonic() + 1e9):
            self.lock()
        self.assertGreater(len(self.relay.clients), 1)

    def test_replaces_a_connection_that_the_server_has_closed(self) -> None:
        token = self.lock()
        self.relay.hang_up()
        self.assertGreater(self.lock(), token)

    def test_s5_no_call_fails_if_the_server_closes_an_idle_connection_as_the_request_arrives(self) -> None:
        self.relay.closes_on_reuse = True
        with self.client.acquire("x", ttl=600, wait=0):
            self.assertEqual(self.client.request_finish("x"), 1)
        with self.client.acquire("job", ttl=600, tick=1) as lease:
            self.assertGreater(lease.token, 0)
        self.client.reset_job("job")
        self.assertEqual(self.server.holders("x"), [])

    def test_a_silent_connection_does_not_use_up_the_wait(self) -> None:
        with mock.patch("pawl._spare_sessions.MAX_AGE", 15.0), mock.patch("pawl._spare_sessions.MAX_AGE_OF_TTL", 0.25):
            for _ in range(2):
                self.client.acquire("x", ttl=60).release()
            self.relay.silent = list(self.relay.clients)
            lease = self.client.acquire("x", ttl=60, wait=8)
        with lease:
            self.assertGreater(lease.token, 0)

    def test_a_silent_server_does_not_use_up_the_wait(self) -> None:
        client = pawl.Client([self.relay.url, self.server.url], token="all")
        with mock.patch("pawl._spare_sessions.MAX_AGE", 15.0), mock.patch("pawl._spare_sessions.MAX_AGE_OF_TTL", 0.25):
            for _ in range(2):
                client.acquire("x", ttl=60).release()
            self.relay.is_frozen = True
            lease = client.acquire("x", ttl=60, wait=9)
        with lease:
            self.assertGreater(lease.token, 0)

    def test_a_short_wait_opens_its_own_session(self) -> None:
        with mock.patch("pawl._spare_sessions.SpareSessions.take") as take:
            self.client.acquire("x", ttl=600, wait=2).release()
        take.assert_not_called()

    def test_gives_each_thread_its_own_response(self) -> None:
        names = []

        def work(name: str) -> None:
            for _ in range(5):
                with self.client.acquire(name, ttl=600, wait=0) as lease:
                    if [holder["token"] for holder in self.server.holders(name)] == [str(lease.token)]:
                        names.append(name)

        threads = [threading.Thread(target=work, args=(f"thread-{i}",)) for i in range(4)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        self.assertEqual(len(names), 20)

    @unittest.skipUnless(hasattr(os, "fork"), "needs fork")
    def test_a_forked_process_opens_its_own_and_leaves_its_parents_open(self) -> None:
        self.lock()
        pid = os.fork()
        if pid == 0:
            code = 1
            try:
                self.lock("child")
                code = 0
            finally:
                os._exit(code)
        self.assertEqual(os.waitpid(pid, 0)[1], 0)
        self.lock()
        self.assertEqual(len(self.relay.clients), 2)

    @unittest.skipUnless(hasattr(os, "fork"), "needs fork")
    def test_a_daemon_that_has_closed_its_descriptors_keeps_the_files_that_it_opens(self) -> None:
        self.lock()
        pid = os.fork()
        if pid == 0:
            code = 1
            try:
                os.closerange(3, 256)
                files = [os.open(os.devnull, os.O_WRONLY) for _ in range(100)]
                self.lock("child")
                code = int(not all(os.path.samestat(os.fstat(each), os.stat(os.devnull)) for each in files))
            finally:
                os._exit(code)
        self.assertEqual(os.waitpid(pid, 0)[1], 0)
