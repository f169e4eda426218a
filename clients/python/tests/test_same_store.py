"""The servers in a client's list must share a store."""

import socket
import time
import unittest

import pawl

from .servers import Server


class SameStoreTest(unittest.TestCase):
    def start(self, db: str = "", port: int = 0) -> Server:
        server = Server(db, port)
        self.addCleanup(server.close)
        return server

    def assert_rejected(self, client: pawl.Client) -> None:
        with self.assertRaisesRegex(pawl.PawlError, "have different stores") as caught:
            client.acquire("x")
        self.assertEqual((caught.exception.code, caught.exception.retryable), ("PAWL_STORE_UNUSABLE", False))

    def test_s2_rejects_servers_with_different_files(self) -> None:
        client = pawl.Client([self.start().url, self.start().url], token="all")
        self.assert_rejected(client)
        self.assert_rejected(client)

    def test_s2_rejects_a_failover_to_another_store(self) -> None:
        first, second = self.start(), self.start()
        second.close()
        client = pawl.Client([first.url, second.url], token="all")
        client.acquire("x").release()
        self.start(port=second.port)
        first.close()
        self.assert_rejected(client)

    def test_fails_over_to_a_server_with_the_same_file(self) -> None:
        first = self.start()
        client = pawl.Client([first.url, self.start(f"{first.folder.name}/locks.db").url], token="all")
        with client.acquire("x"):
            first.process.kill()

    def test_does_not_wait_for_a_silent_server(self) -> None:
        with socket.create_server(("127.0.0.1", 0)) as silent:
            client = pawl.Client([self.start().url, f"http://127.0.0.1:{silent.getsockname()[1]}"], token="all")
            began = time.monotonic()
            client.acquire("x").release()
            self.assertLess(time.monotonic() - began, 2.5)
