"""A program keeps a lease and enters it again, as it could with a `threading.Lock`."""

import time
import unittest

import pawl

from .servers import Server


class LeaseReuseTest(unittest.TestCase):
    server: Server

    @classmethod
    def setUpClass(cls) -> None:
        cls.server = Server()
        cls.addClassCleanup(cls.server.close)

    def setUp(self) -> None:
        self.client = pawl.Client(self.server.url, token="all")

    def assert_cannot_enter(self, lease: pawl.Lease) -> None:
        with self.assertRaisesRegex(pawl.PawlError, "already been released. Call acquire") as raised, lease:
            self.fail("The block ran without the lock.")
        self.assertEqual(raised.exception.code, "PAWL_NOT_HELD")
        self.assertNotIsInstance(raised.exception, pawl.LeaseLostError)
        self.assertFalse(raised.exception.retryable)

    def test_s2_a_second_block_does_not_run_next_to_the_following_holder(self) -> None:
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
