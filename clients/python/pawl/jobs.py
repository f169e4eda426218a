"""What a request says about the run of a scheduled job."""

from __future__ import annotations

import time
import warnings
from contextlib import suppress
from datetime import timedelta

from .errors import InvalidArgumentError
from .ticks import tick_ms

#: The longest `every` and `overdue_after`, in seconds.
LONGEST_INTERVAL = 1000 * 24 * 3600
#: The server keeps this many characters of an error.
MOST_ERROR_LENGTH = 500
#: How many causes of an error to follow, and how many members of an ExceptionGroup to name.
MAX_PARTS = 3
STOPPED_EARLY = "The job was asked to finish, and may have stopped early."

_warned: set[str] = set()


def run_of(name: str, tick: object, every: object, overdue_after: object, take_over: object) -> dict[str, int] | None:
    """The field `tick` of an acquire. None if the lock is not for a job. Raises InvalidArgumentError."""
    now_ms = round(time.time() * 1000)
    if tick is not None and every is not None:
        raise InvalidArgumentError("tick and every cannot be given together. Choose one.")
    if not isinstance(take_over, bool):
        raise InvalidArgumentError(f"take_over must be True or False, but was {take_over!r}.")
    if every is not None:
        run = {"everyMs": _interval_ms("every", every), "calledAtMs": now_ms}
    elif tick is not None:
        run = {"atMs": tick_ms("tick", tick)}
        _warn_if_present_time(name, run["atMs"], now_ms)
    elif overdue_after is not None or take_over:
        raise InvalidArgumentError(f"{'take_over' if take_over else 'overdue_after'} needs tick or every.")
    else:
        return None
    if overdue_after is not None:
        run["overdueAfterMs"] = _interval_ms("overdue_after", overdue_after)
    if take_over:
        run["takeOver"] = True
    return run


def result_of(error: BaseException | None, record_error: bool, may_have_stopped_early: bool) -> dict[str, str]:
    """The field `result` of a release, after work that raised `error` or nothing."""
    if error is None and not may_have_stopped_early:
        return {"outcome": "succeeded"}
    if not record_error:
        return {"outcome": "failed"}
    text = STOPPED_EARLY if error is None else _describe(error, 0)
    # The server makes the final cut, after hiding passwords. It only recognizes one by what follows it.
    return {"outcome": "failed", "error": text[: 4 * MOST_ERROR_LENGTH]}


def _describe(error: BaseException, depth: int) -> str:
    """Includes the cause and the members of an ExceptionGroup, whose own message only counts them."""
    text = type(error).__name__
    # The lock must be released also if the error's own `__str__` fails.
    with suppress(Exception):
        text += f": {error}" if str(error) else ""
    with suppress(Exception):
        inner = [*getattr(error, "exceptions", ())[:MAX_PARTS], error.__cause__] if depth < MAX_PARTS else []
        # Many wrappers already quote their cause.
        reasons = [_describe(each, depth + 1) for each in inner if each is not None and not (str(each) and str(each) in text)]
        text += f": {'; '.join(reasons)}" if reasons else ""
    return text


def _interval_ms(parameter: str, interval: object) -> int:
    seconds = interval.total_seconds() if isinstance(interval, timedelta) else interval
    if isinstance(seconds, (int, float)) and not isinstance(seconds, bool) and 0.001 <= seconds <= LONGEST_INTERVAL:
        return round(seconds * 1000)
    expected = "a timedelta or a number of seconds, from 1 ms to 1000 days"
    raise InvalidArgumentError(f"{parameter} must be {expected}, but was {interval!r}.")


def _warn_if_present_time(name: str, at_ms: int, now_ms: int) -> None:
    # Scheduled times are multiples of 50 ms. Most readings of a clock are not.
    if at_ms % 50 == 0 or abs(now_ms - at_ms) >= 1000 or name in _warned:
        return
    _warned.add(name)
    warnings.warn(
        f"The tick of the job {name!r} looks like the present time. That differs between machines, "
        "so several may run the job. Pass the scheduled time as tick, or pass every.",
        RuntimeWarning,
        stacklevel=4,
    )
