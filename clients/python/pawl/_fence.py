"""Checks a token in the application's transaction (S7 in docs/internals/promises.md).

The statements use the same rows and locks as `tokens.ts` in src/fences/postgres and src/fences/mysql, which explain them.
They have no parameters, because drivers disagree on placeholders. Names are sent in hexadecimal instead, which also means
the same bytes in every character set.
"""

from __future__ import annotations

import math
import re
import warnings

from ._cursors import Cursor, Dialect, dialect_of, has_code, is_async, query
from .errors import PawlError, StaleTokenError

DEFAULT_FENCE = "pawl_fence"
#: The newest format of a fence that this client understands. See docs/internals/formats.md.
FORMAT = 1
#: Since this revision of the Postgres fence, `admit` reports the stored token.
MIN_POSTGRES_REVISION = 2
#: Even a lease with no time left needs a timeout, and 0 would turn it off.
MIN_IDLE_MS = 1000
MAX_IDLE_MS = 2**31 - 1

STALE_TOKEN = "PW001"
MISSING_TOKEN = "PW002"
#: SQLSTATEs for a missing schema, table or procedure.
MISSING_OBJECT = ("3F000", "42P01", "42883")
RECORD_CHANGED = 1020
NO_SUCH_TABLE = 1146
NO_SUCH_SAVEPOINT = 1305

#: Only MariaDB runs these comments. See src/fences/mysql/old-snapshots.ts.
SNAPSHOT_ISOLATION = (
    "SELECT CONCAT_WS(' ', NULL /*M! , (SELECT VARIABLE_VALUE FROM information_schema.SESSION_VARIABLES "
    "WHERE VARIABLE_NAME = 'INNODB_SNAPSHOT_ISOLATION') */)"
)
REJECT_OLD_SNAPSHOT = "/*M! SET STATEMENT innodb_snapshot_isolation = ON FOR */ "


def check_token(cursor: Cursor, resource: str, token: int, remaining: float, schema: str | None, table: str | None) -> None:
    """Stores the token and locks its row until the transaction ends. Returns only if the database has confirmed that."""
    if _dialect(cursor) == "postgres":
        if table is not None:
            raise _usage("On Postgres, a fence is a schema. Pass schema to lease.fence instead of table.")
        name = _fence_name("schema", schema, r"[a-z_][a-z0-9_]{0,39}", "40 lowercase letters")
        idle_ms = min(max(math.ceil(remaining * 1000), MIN_IDLE_MS), MAX_IDLE_MS)
        _check_postgres(cursor, name, resource, token, idle_ms)
    else:
        if schema is not None:
            raise _usage("On MySQL and MariaDB, a fence is a table. Pass table to lease.fence instead of schema.")
        name = _fence_name("table", table, r"[A-Za-z_][A-Za-z0-9_]{0,62}", "63 letters")
        _check_mysql(cursor, name, resource, token)


def _dialect(cursor: Cursor) -> Dialect:
    got = f"{type(cursor).__module__}.{type(cursor).__name__}"
    if is_async(cursor):
        raise _usage(
            f"lease.fence can't use an async cursor ({got}). "
            "Use a synchronous connection, and run the whole with block in asyncio.to_thread."
        )
    if not (hasattr(cursor, "execute") and hasattr(cursor, "fetchall")):
        raise _usage(
            f"lease.fence needs a DB-API cursor, but got {got}. "
            "Pass connection.cursor(), or session.connection().connection.cursor() in SQLAlchemy."
        )
    alternative = "store lease.token in a column, and make each write conditional on it."
    try:
        dialect = dialect_of(cursor)
    except Exception as error:
        raise _usage(
            f"lease.fence couldn't query the database through this {got} ({type(error).__name__}: {str(error).strip()}). "
            "If the connection or the transaction has failed, roll back and try again. "
            f"If the database isn't Postgres, MySQL or MariaDB, {alternative}"
        ) from error
    if dialect is None:
        raise _usage(
            f"lease.fence needs a cursor for Postgres, MySQL or MariaDB, and this {got} didn't respond like one. "
            f"In other databases, {alternative}"
        )
    return dialect


def _check_postgres(cursor: Cursor, schema: str, resource: str, token: int, idle_ms: int) -> None:
    # The setting lasts until the transaction ends. In autocommit mode it is gone by the next statement, so `admit` gets no
    # token, and fails without storing anything.
    comment = f"obj_description(to_regclass('{schema}.meta'), 'pg_class')"
    layout = query(cursor, f"SELECT set_config('pawl.answer', 'open', true), {comment}")
    if _check_format(schema, layout) < MIN_POSTGRES_REVISION:
        raise _not_migrated("postgres", schema)
    name = f"convert_from(decode('{resource.encode().hex()}', 'hex'), 'UTF8')"
    result = "current_setting('pawl.answer', true)"
    try:
        cursor.execute(f"CALL {schema}.admit({name}, CASE WHEN {result} = 'open' THEN {token:d} END, {idle_ms})")
    except Exception as error:
        if has_code(error, STALE_TOKEN):
            raise _stale(resource, token) from error
        if has_code(error, MISSING_TOKEN):
            raise _outside_transaction() from None
        if has_code(error, *MISSING_OBJECT):
            raise _not_migrated("postgres", schema) from error
        raise
    stored, _, emptied = query(cursor, f"SELECT {result}").partition(" ")
    if stored != str(token):
        raise _unconfirmed(resource)
    if emptied:
        _warn_of_lost_tokens(f"{schema}.token")


def _check_mysql(cursor: Cursor, table: str, resource: str, token: int) -> None:
    # No statement here may be a plain SELECT from a table. That would start the transaction's snapshot, and the application
    # could then miss the last write of a holder that this check, or a later one, has waited for.
    try:
        # Outside a transaction, a savepoint disappears immediately.
        cursor.execute("SAVEPOINT pawl_probe")
        cursor.execute("RELEASE SAVEPOINT pawl_probe")
        _check_format(table, query(cursor, f"SHOW CREATE TABLE {table}"))
    except Exception as error:
        if has_code(error, NO_SUCH_SAVEPOINT):
            raise _outside_transaction() from None
        if has_code(error, NO_SUCH_TABLE):
            raise _not_migrated("mysql", table) from error
        raise
    name = f"X'{resource.encode().hex()}'"
    read = f"SELECT CAST(token AS CHAR) FROM {table} WHERE resource ="
    isolation = query(cursor, SNAPSHOT_ISOLATION)
    if isolation == "OFF":
        # At SERIALIZABLE, a transaction whose first statement turned the setting on would fail if it had to wait at the fence.
        query(cursor, f"{read} X'' LOCK IN SHARE MODE")
    # The row with the empty name has the lowest token that is still allowed. If it is missing, restore it and try once more.
    for was_emptied in (False, True):
        if was_emptied:
            cursor.execute(f"INSERT IGNORE INTO {table} (resource, token) VALUES (X'', 0)")
            _warn_of_lost_tokens(table)
        try:
            cursor.execute(_upsert(table, name, token, checks_snapshot=isolation in ("ON", "OFF")))
        except Exception as error:
            if has_code(error, RECORD_CHANGED):
                raise _old_snapshot(resource) from error
            raise
        stored = query(cursor, f"{read} {name} FOR UPDATE")
        if stored == str(token):
            return
        lowest = query(cursor, f"{read} X'' LOCK IN SHARE MODE")
        if any(each.isdigit() and int(each) > token for each in (stored, lowest)):
            raise _stale(resource, token)
        if lowest:
            break
    raise _unconfirmed(resource)


def _upsert(table: str, name: str, token: int, *, checks_snapshot: bool) -> str:
    """Stores the token, unless the fence has a higher one."""
    prefix, steps, order, stored = "", "", "", f"{token:d}"
    if checks_snapshot:
        # The row must really change in every transaction, so the upsert runs twice, and first stores one less.
        prefix, steps = REJECT_OLD_SNAPSHOT, ", (SELECT 1 AS dip UNION ALL SELECT 0) step"
        order, stored = "ORDER BY step.dip DESC ", f"{token:d} - step.dip"
    return (
        f"{prefix}INSERT INTO {table} (resource, token) SELECT {name}, {token:d} FROM {table} forgotten{steps} "
        f"WHERE forgotten.resource = X'' AND forgotten.token <= {token:d} {order}LOCK IN SHARE MODE "
        f"ON DUPLICATE KEY UPDATE token = IF({table}.token <= {token:d}, {stored}, {table}.token)"
    )


def _fence_name(argument: str, name: object, pattern: str, letters: str) -> str:
    if name is None:
        return DEFAULT_FENCE
    if isinstance(name, str) and (found := re.fullmatch(pattern, name)):
        # The match is a plain string. A member of a (str, Enum) would appear in the SQL under its Python name.
        return found[0]
    raise _usage(f"The {argument} of a fence must be a name of at most {letters}, digits and underscores, but was {name!r}.")


def _check_format(fence: str, comment: str) -> int:
    """Rejects a fence that a newer release has changed, and returns its revision."""
    found = re.search(r"pawl format (\d+) revision (\d+)", comment)
    if found and int(found[1]) > FORMAT:
        message = f"{fence} has format {found[1]}, but this client only knows fences of format {FORMAT}. Upgrade pawl-client."
        raise PawlError(message, {"code": "PAWL_FENCE_VERSION"})
    return int(found[2]) if found else 0


def _warn_of_lost_tokens(table: str) -> None:
    message = f"PAWL_FENCE_TOKENS_GONE: The table {table} was emptied, so it can't reject the holders that it knew to be stale."
    warnings.warn(message, RuntimeWarning, stacklevel=5)


def _stale(resource: str, token: int) -> StaleTokenError:
    return StaleTokenError(
        f"The fence of {resource!r} rejected token {token}, because it has accepted a higher one. "
        "Roll back, acquire the lock again, and reread your data. "
        'If new leases are rejected too, the lock store is behind the fence, and you need to run "pawl token-floor".',
        {"retryable": True},
    )


def _old_snapshot(resource: str) -> PawlError:
    return PawlError(
        f"The fence of {resource!r} has been used since this transaction's snapshot, so its reads could be outdated, "
        "and MariaDB has rolled it back. Repeat the whole transaction. "
        "To avoid this, take the lock first, and call lease.fence before you read any table.",
        {"code": "PAWL_FENCE_BUSY", "retryable": True},
    )


def _usage(message: str) -> PawlError:
    return PawlError(message, {"code": "PAWL_FENCE_USAGE"})


def _outside_transaction() -> PawlError:
    return _usage(
        "lease.fence was called outside a transaction, where it would protect nothing. "
        "Turn off autocommit or begin a transaction first, for example with transaction.atomic() in Django."
    )


def _not_migrated(dialect: Dialect, fence: str) -> PawlError:
    option = "schema" if dialect == "postgres" else "table"
    in_node = f"Call {dialect}Fence({{ {option}: '{fence}' }}).migrate(db) once in Node.js"
    remedy = 'Run "pawl migrate" on this database' if fence == DEFAULT_FENCE else in_node
    return _usage(f"The fence's {option} {fence} doesn't exist or is out of date. {remedy}.")


def _unconfirmed(resource: str) -> PawlError:
    return _usage(
        f"The database didn't confirm the token of {resource!r}, so this transaction isn't fenced. "
        "Roll back, and pass lease.fence a cursor that returns rows as tuples or dictionaries."
    )
