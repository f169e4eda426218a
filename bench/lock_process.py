"""A contestant of the suite `python`. Its arguments are a server's URL and the file with the certificate to trust.

Each line of its input is a time in ms. It takes free locks for that long, and prints a `Turn` of `turns.ts` as JSON.
"""

import importlib
import json
import ssl
import sys
import time
import uuid

import pawl

TTL = 10
url, certificate = sys.argv[1:]

if url.startswith("http"):
    client = pawl.Client(url, tls=ssl.create_default_context(cafile=certificate))

    def take_lock(name: str) -> None:
        with client.acquire(name, ttl=TTL):
            pass
else:
    # The type checker's environment doesn't have this package.
    redis = importlib.import_module("redis").from_url(url, **({"ssl_ca_certs": certificate} if url.startswith("rediss") else {}))

    def take_lock(name: str) -> None:
        with redis.lock(name, timeout=TTL):
            pass


for line in sys.stdin:
    times_ms: list[float] = []
    cpu_before, end = time.process_time(), time.monotonic() + float(line) / 1000
    while not times_ms or time.monotonic() < end:
        start = time.monotonic()
        take_lock(uuid.uuid4().hex)
        times_ms.append((time.monotonic() - start) * 1000)
    print(json.dumps({"timesMs": times_ms, "clientUs": (time.process_time() - cpu_before) * 1e6}), flush=True)
