"""There is one error class for each situation that a caller can handle. See docs/reference/errors.md for the codes."""

from __future__ import annotations


class PawlError(Exception):
    """The base class of every error in this package. It is also raised for codes that have no class of their own."""

    #: Identifies the kind of error. It stays the same in later releases, so your code can rely on it.
    code = "PAWL_SERVER_FAULT"
    #: The value of `retryable` for an error that the client raises by itself.
    _retryable = False

    def __init__(self, message: str, answer: dict | None = None) -> None:
        super().__init__(message)
        #: The server's response, as the fields of its problem document.
        self.answer = answer or {}
        self.code = self.answer.get("code", self.code)

    @property
    def retryable(self) -> bool:
        """Whether it makes sense to start over, by acquiring the lock again and repeating your work."""
        return self.answer.get("retryable", self._retryable)


class InvalidArgumentError(PawlError):
    """An argument has the wrong type or is out of range."""

    code = "PAWL_INVALID_ARGUMENT"


class TtlTooShortError(PawlError):
    """The server's store doesn't support a TTL this short. The message gives the minimum."""

    code = "PAWL_TTL_TOO_SHORT"


class NotGrantedError(PawlError):
    """The base class of the errors that mean that someone else holds the lock."""

    @property
    def holders(self) -> list[dict]:
        """The lock's first 10 holders. The list is empty if you don't have permission to read them."""
        return self.answer.get("holders", [])

    @property
    def more_holders(self) -> int:
        """How many further holders `holders` leaves out."""
        return int(self.answer.get("moreHolders", 0))


class HeldError(NotGrantedError):
    """Someone else holds the lock, and `wait` was 0."""

    code = "PAWL_HELD"


class AcquireTimeoutError(NotGrantedError):
    """Someone else still held the lock when `wait` ran out."""

    code = "PAWL_ACQUIRE_TIMEOUT"


class AcquireAbortedError(PawlError):
    """The `cancel` event was set before the call had its lock."""

    code = "PAWL_ACQUIRE_ABORTED"


class TickDoneError(PawlError):
    """This tick of the job, or a later one, has already run, or the job is paused. So there is nothing to do."""

    code = "PAWL_TICK_DONE"

    @property
    def later_tick_ms(self) -> int | None:
        """The later tick that caused this one to be skipped, or None if this tick itself has already run."""
        return self.answer.get("laterTickMs")

    @property
    def paused(self) -> bool:
        """Whether this tick was skipped because an operator has paused the job."""
        return self.answer.get("paused") is True


class QueueFullError(PawlError):
    """Too many clients are already waiting for this lock."""

    code = "PAWL_QUEUE_FULL"


class LimitError(PawlError):
    """One of the server's limits was reached. Do less at the same time, or raise the limit."""

    code = "PAWL_LIMIT"


class LockShapeError(PawlError):
    """The name is in use as a lock but was requested with `permits`, or the other way around."""

    code = "PAWL_LOCK_SHAPE"


class SessionEndedError(PawlError):
    """The client couldn't renew its session while it was waiting for the lock. Try acquiring it again."""

    code = "PAWL_SESSION_ENDED"
    _retryable = True


class LeaseLostError(PawlError):
    """The lease ended before you released it. Someone else may hold the lock now, so stop working."""

    code = "PAWL_LEASE_LOST"


class StaleTokenError(PawlError):
    """The fence has already accepted a later holder's token. Roll back, and acquire the lock again."""

    code = "PAWL_STALE_TOKEN"


class EngineUnavailableError(PawlError):
    """No server responded, or none could reach its store. This doesn't mean that someone else holds the lock."""

    code = "PAWL_ENGINE_UNAVAILABLE"


class UnauthenticatedError(PawlError):
    """The server doesn't recognize the access token."""

    code = "PAWL_UNAUTHENTICATED"


class ForbiddenError(PawlError):
    """The access token doesn't have permission to use this lock."""

    code = "PAWL_FORBIDDEN"


class NotHeldError(PawlError):
    """A `with` block was entered on a released lease. If a server rejects a release with this code, callers get a LeaseLostError."""

    code = "PAWL_NOT_HELD"


_CLASSES = {
    each.code: each
    for each in (
        InvalidArgumentError,
        TtlTooShortError,
        HeldError,
        AcquireTimeoutError,
        TickDoneError,
        QueueFullError,
        LimitError,
        LockShapeError,
        SessionEndedError,
        EngineUnavailableError,
        UnauthenticatedError,
        ForbiddenError,
        NotHeldError,
    )
}


def error_of(answer: dict, fallback: str = "") -> PawlError:
    """Returns the error that a server's problem document describes."""
    kind = _CLASSES.get(answer.get("code"), PawlError)
    message = answer.get("detail", fallback or str(answer))
    # The server names the fields of its HTTP API, which the caller never saw.
    if kind is HeldError:
        message = message.replace("since waitMs is 0", "since wait is 0")
    elif kind is QueueFullError:
        message = message.replace("A higher maxWaiters", "A higher max_waiters")
    elif kind is TtlTooShortError:
        message = message.replace("ttlMs is", "ttl is").replace(", and check that you didn't mean seconds", "")
    return kind(message, answer)
