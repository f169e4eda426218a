"""The servers in a client's list must share a store."""

import socket
import threading
import time
import unittest
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pawl

from .servers import Server


class Gateway(ThreadingHTTPServer):
    """Passes requests on to a server while `is_open` is set, and holds them until then."""

    def __init__(self, server: Server, store_id: str = "") -> None:
        self.is_open = is_open = threading.Event()

        class Handler(BaseHTTPRequestHandler):
            def forward(self) -> None:
                body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
                is_open.wait()
                connection = HTTPConnection("127.0.0.1", server.port, timeout=30)
                connection.request(self.command, self.path, body, dict(self.headers))
                response = connection.getresponse()
                self.send_response_only(response.status)
                # With an ID, the server poses as one on a shared database.
                self.send_header("Pawl-Store", "redis" if store_id else response.getheader("Pawl-Store", ""))
                if store_id:
                    self.send_header("Pawl-Store-Id", store_id)
                self.end_headers()
                self.wfile.write(response.read())
                connection.close()

            do_GET = do_POST = do_DELETE = forward

        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def close(self) -> None:
        self.is_open.set()
        self.shutdown()
        self.server_close()


class SameStoreTest(unittest.TestCase):
    def start(self, db: str = "", port: int = 0) -> Server:
        server = Server(db, port)
        self.addCleanup(server.close)
        return server

    def assert_rejected(self, client: pawl.Client) -> None:
        with self.assertRaisesRegex(pawl.PawlError, "have different stores") as caught:
            client.acquire("x")
        self.assertEqual((caught.exception.code, caught.exception.retryable), ("PAWL_STORE_UNUSABLE", False))

    def gateway(self, server: Server, store_id: str = "") -> Gateway:
        gateway = Gateway(server, store_id)
        self.addCleanup(gateway.close)
        return gateway

    def assert_rejected_soon(self, client: pawl.Client) -> None:
        with self.assertRaisesRegex(pawl.PawlError, "have different stores"):
            for attempt in range(200):
                client.request_finish(f"x{attempt}")
                time.sleep(0.05)

    def test_s2_tells_two_databases_of_one_kind_apart(self) -> None:
        server = self.start()
        one, twin, other = gateways = [self.gateway(server, store_id) for store_id in "aab"]
        for gateway in gateways:
            gateway.is_open.set()
        pawl.Client([one.url, twin.url], token="all").acquire("x").release()
        self.assert_rejected(pawl.Client([one.url, twin.url, other.url], token="all"))

    def test_s2_compares_a_slow_server_when_it_responds(self) -> None:
        slow = self.gateway(self.start())
        client = pawl.Client([self.start().url, slow.url], token="all")
        # The wait for the slow server must not use up this TTL.
        client.acquire("x", ttl=0.9).release()
        slow.is_open.set()
        self.assert_rejected_soon(client)

    def test_s2_compares_a_server_that_starts_later_and_recovers_when_it_stops(self) -> None:
        first, second = self.start(), self.start()
        second.close()
        client = pawl.Client([first.url, second.url], token="all")
        client.acquire("x").release()
        second = self.start(port=second.port)
        self.assert_rejected_soon(client)
        second.close()
        client.acquire("x").release()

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
