"""One measurement of the suite `busy` with the Python client. It takes and prints the same JSON as `load-process.ts`."""

import contextlib
import json
import os
import random
import sys
import threading
import time

import pawl

load = json.loads(sys.argv[1])
clients = [pawl.Client(load["url"]) for _ in range(load["clients"])]
is_working = threading.Lock()
callbacks = 0


def call(client: pawl.Client) -> None:
    global callbacks
    # A call that times out or is rejected just doesn't count.
    with (
        contextlib.suppress(pawl.PawlError),
        client.acquire("busy", wait=load["waitMs"] / 1000, max_waiters=load.get("maxWaiters")),
    ):
        if not is_working.acquire(blocking=False):
            print("Two clients held the lock at the same time.", file=sys.stderr)
            os._exit(1)
        time.sleep(load["workMs"] / 1000)
        callbacks += 1
        is_working.release()


def call_in_loop(client: pawl.Client) -> None:
    while True:
        call(client)


def call_at_random(per_second: float) -> None:
    due = time.monotonic()
    while True:
        time.sleep(max(0, due - time.monotonic()))
        threading.Thread(target=call, args=(random.choice(clients),)).start()
        due += random.expovariate(per_second)


if "callsPerSecond" in load:
    threading.Thread(target=call_at_random, args=(load["callsPerSecond"],)).start()
else:
    for each in clients:
        threading.Thread(target=call_in_loop, args=(each,)).start()
time.sleep(load["warmUpMs"] / 1000)
before, start = callbacks, time.monotonic()
time.sleep(load["measureMs"] / 1000)
print(json.dumps({"callbacksPerSecond": [(callbacks - before) / (time.monotonic() - start)]}), flush=True)
os._exit(0)
