"""A call can limit the queue that it joins."""

import json
import time
import unittest
from concurrent.futures import ThreadPoolExecutor

import pawl

from .servers import Server


class MaxWaitersTest(unittest.TestCase):
    def setUp(self) -> None:
        self.server = Server()
        self.addCleanup(self.server.close)
        self.client = pawl.Client(self.server.url, token="all")

    def test_l6_a_full_queue_rejects_the_call_and_keeps_its_waiter(self) -> None:
        with ThreadPoolExecutor() as pool:
            with self.client.acquire("x"):
                waiter = pool.submit(self.client.acquire, "x", wait=30, max_waiters=1)
                while not waiter.done() and json.loads(self.server.get("/v1/locks/x"))["waiting"] == 0:
                    time.sleep(0.01)
                self.assertRaisesRegex(pawl.QueueFullError, "max_waiters", self.client.acquire, "x", wait=10, max_waiters=1)
            waiter.result().release()

    def test_c5_rejects_an_invalid_limit_and_any_limit_for_a_job(self) -> None:
        for value in (0, -1, 1.5, True, "5", 2**53):
            self.assertRaisesRegex(pawl.InvalidArgumentError, "^max_waiters must", self.client.acquire, "x", max_waiters=value)
        for job in ({"tick": 1}, {"every": 60}):
            self.assertRaisesRegex(pawl.InvalidArgumentError, "^A job", self.client.acquire, "x", max_waiters=1, **job)
