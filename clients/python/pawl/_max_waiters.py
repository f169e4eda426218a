"""The check of the `max_waiters` option."""

from __future__ import annotations

from .errors import InvalidArgumentError

#: The largest whole number that the server can read from JSON.
MAX_SAFE_INTEGER = 2**53 - 1


def check_max_waiters(max_waiters: object, *, is_job: bool) -> None:
    """Raises InvalidArgumentError unless `max_waiters` is None, or a valid limit for this call."""
    if max_waiters is None:
        return
    if isinstance(max_waiters, bool) or not isinstance(max_waiters, int) or not 1 <= max_waiters <= MAX_SAFE_INTEGER:
        raise InvalidArgumentError(f"max_waiters must be a whole number from 1 to 2**53 - 1, but was {max_waiters!r}.")
    if is_job:
        raise InvalidArgumentError(
            "A job doesn't support max_waiters, because a full queue could make it miss its tick. "
            "Leave out max_waiters when you pass tick or every."
        )
