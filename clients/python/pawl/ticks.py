"""The ticks of scheduled jobs."""

from __future__ import annotations

import time
from datetime import date, datetime, timezone

from .errors import InvalidArgumentError

#: How far ahead a tick may be, in ms. Once done, a tick further ahead would stop the job until then.
MOST_AHEAD_MS = 2 * 24 * 3_600_000


def tick_ms(parameter: str, tick: object) -> int:
    """The number that the server stores for a tick. Raises InvalidArgumentError."""
    number = _number(parameter, tick)
    if not 0 <= number <= time.time() * 1000 + MOST_AHEAD_MS:
        expected = "from 1970 to two days after the present time (check the clock, and that a number is in ms)"
        raise InvalidArgumentError(f"{parameter} must be {expected}, but was {tick!r}.")
    return number


def _number(parameter: str, tick: object) -> int:
    if isinstance(tick, int) and not isinstance(tick, bool):
        return tick
    if isinstance(tick, date) and not isinstance(tick, datetime):
        tick = datetime(tick.year, tick.month, tick.day, tzinfo=timezone.utc)
    # Not every library's time is a datetime. Without a zone, each machine would read the time in its own.
    if hasattr(tick, "timestamp") and hasattr(tick, "utcoffset") and tick.utcoffset() is not None:
        return round(float(tick.timestamp()) * 1000)
    expected = "a datetime with a time zone, such as tzinfo=timezone.utc, or a date, or a whole number"
    raise InvalidArgumentError(f"{parameter} must be {expected}, but was {tick!r}.")
