"""Typical mistakes get an error that says what to do."""

import os
import ssl
import tempfile
import time
import unittest
from unittest import mock

import pawl

from .servers import Proxy, Server


class MistakesTest(unittest.TestCase):
    server: Server

    @classmethod
    def setUpClass(cls) -> None:
        cls.server = Server()
        cls.addClassCleanup(cls.server.close)

    def setUp(self) -> None:
        self.client = pawl.Client(self.server.url, token="all")

    def test_c5_a_database_url_points_to_pawl_serve(self) -> None:
        for url in ("postgres://db/app", "redis://cache", "locks.db"):
            self.assertRaisesRegex(pawl.InvalidArgumentError, "pawl serve", pawl.Client, url)

    def test_c5_a_time_above_30_days_and_a_broken_name_are_invalid_arguments(self) -> None:
        for option in ("ttl", "wait", "max_hold"):
            with self.subTest(option), self.assertRaisesRegex(pawl.InvalidArgumentError, "30 days"):
                self.client.acquire("limits", **{option: 31 * 24 * 3600})  # type: ignore[arg-type]
        self.assertRaises(pawl.InvalidArgumentError, self.client.acquire, "half \ud83d")

    def test_c5_an_unusable_ca_file_is_named_with_its_variable(self) -> None:
        url = self.server.url.replace("http:", "https:")
        with tempfile.NamedTemporaryFile() as empty:
            for path, kind in ((empty.name, ssl.SSLError), (f"{empty.name}-missing", FileNotFoundError)):
                with mock.patch.dict(os.environ, PAWL_SERVER_CA=path):
                    self.assertRaisesRegex(kind, f"PAWL_SERVER_CA .*{path}", pawl.Client, url)

    def test_u1_a_lease_does_not_look_like_an_async_context_manager(self) -> None:
        # An `__aenter__` could explain `async with`, but helpers that accept both kinds of context manager would call it.
        with self.client.acquire("async") as lease:
            self.assertFalse(hasattr(lease, "__aenter__"))

    def test_c5_errors_use_the_names_of_the_python_arguments(self) -> None:
        with self.client.acquire("waitMs"):
            self.assertRaisesRegex(pawl.HeldError, '"waitMs".* since wait is 0', self.client.acquire, "waitMs", wait=0)
        self.assertRaisesRegex(pawl.TtlTooShortError, "^ttl is 1 ms.* longer time.$", self.client.acquire, "x", ttl=0.001)

    def test_c5_the_error_page_of_a_proxy_is_reported_with_its_status(self) -> None:
        proxy = Proxy(self.server)
        self.addCleanup(proxy.close)
        client = pawl.Client(proxy.url)
        for status in (403, 404, 502):
            proxy.rejects = status
            self.assertRaisesRegex(pawl.EngineUnavailableError, f"status {status} .*proxy", client.request_finish, "x")

    def assert_cannot_enter(self, lease: pawl.Lease) -> None:
        with self.assertRaisesRegex(pawl.PawlError, "already been released. Call acquire") as raised, lease:
            self.fail("The block ran without the lock.")
        self.assertEqual(raised.exception.code, "PAWL_NOT_HELD")
        self.assertNotIsInstance(raised.exception, pawl.LeaseLostError)
        self.assertFalse(raised.exception.retryable)

    def test_s2_a_second_block_does_not_run_next_to_the_following_holder(self) -> None:
        """Each block has to call acquire (clients/python/README.md)."""
        with self.client.acquire("twice") as lease:
            pass
        with self.client.acquire("twice", wait=30):
            self.assert_cannot_enter(lease)

    def test_s2_a_block_does_not_run_after_release(self) -> None:
        lease = self.client.acquire("released")
        lease.release()
        self.assert_cannot_enter(lease)

    def test_s2_a_retry_does_not_enter_the_lease_that_it_has_lost(self) -> None:
        lease = self.client.acquire("lost", max_hold=0.05)
        with self.assertRaises(pawl.LeaseLostError), lease:
            time.sleep(0.1)
        self.assert_cannot_enter(lease)

    def test_u1_a_held_lease_can_be_entered_again_and_released_inside_its_block(self) -> None:
        with self.client.acquire("nested") as lease, lease:
            lease.check()
            lease.release()
        self.assertEqual(lease.remaining, 0)
