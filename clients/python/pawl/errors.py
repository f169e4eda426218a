"""One class for each thing that a caller can react to. The codes are those of docs/reference/errors.md."""

from __future__ import annotations


class PawlError(Exception):
    """The base of all errors of this package, and the class of a code that has no class of its own."""

    #: Stable and machine-readable.
    code = "PAWL_SERVER_FAULT"

    def __init__(self, message: str, answer: dict | None = None) -> None:
        super().__init__(message)
        #: What the server answered: the fields of its problem document.
        self.answer = answer or {}
        self.code = self.answer.get("code", self.code)

    @property
    def retryable(self) -> bool:
        """Whether you can begin again: acquire the lock, and repeat the work."""
        return self.answer.get("retryable", False)


class InvalidArgumentError(PawlError):
    """An argument has the wrong type or is out of range."""

    code = "PAWL_INVALID_ARGUMENT"


class TtlTooShortError(PawlError):
    """The server's store cannot keep a lease that short. The message says the shortest TTL."""

    code = "PAWL_TTL_TOO_SHORT"


class NotGrantedError(PawlError):
    """The base of the errors that say: another has the lock."""

    @property
    def holders(self) -> list[dict]:
        """Who holds the lock. Empty if you may not read it."""
        return self.answer.get("holders", [])


class HeldError(NotGrantedError):
    """Another holds the lock, and `wait` was 0."""

    code = "PAWL_HELD"


class AcquireTimeoutError(NotGrantedError):
    """Another still held the lock when `wait` was over."""

    code = "PAWL_ACQUIRE_TIMEOUT"


class TickDoneError(PawlError):
    """Another has run this tick of the job, or a later one. So there is nothing to do."""

    code = "PAWL_TICK_DONE"

    @property
    def later_tick_ms(self) -> int | None:
        """The later tick, if this one is skipped because that one is done. None if this tick is done."""
        return self.answer.get("laterTickMs")


class QueueFullError(PawlError):
    """Too many others wait for this lock."""

    code = "PAWL_QUEUE_FULL"


class LimitError(PawlError):
    """A limit of the server is reached. Do less at the same time, or raise the limit."""

    code = "PAWL_LIMIT"


class LockShapeError(PawlError):
    """The name is in use with other `permits`."""

    code = "PAWL_LOCK_SHAPE"


class SessionEndedError(PawlError):
    """The client could not renew its session while it waited for the lock. Acquire again."""

    code = "PAWL_SESSION_ENDED"


class LeaseLostError(PawlError):
    """The lease ended before it was released. Another may hold the lock now, so stop working."""

    code = "PAWL_LEASE_LOST"


class EngineUnavailableError(PawlError):
    """No server answered, or none could reach its store. It does not mean that another holds the lock."""

    code = "PAWL_ENGINE_UNAVAILABLE"


class UnauthenticatedError(PawlError):
    """The server does not know the access token."""

    code = "PAWL_UNAUTHENTICATED"


class ForbiddenError(PawlError):
    """The access token has no right to use this lock."""

    code = "PAWL_FORBIDDEN"


class NotHeldError(PawlError):
    """The lease was gone when it was released. Callers get a LeaseLostError instead."""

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


def error_of(answer: dict) -> PawlError:
    """The error that a server's problem document tells of."""
    return _CLASSES.get(answer.get("code"), PawlError)(answer.get("detail", str(answer)), answer)
