"""A lock holder that test/python/holder.ts controls. It reads one command per line, and prints each result as JSON."""

from __future__ import annotations

import asyncio
import json
import sqlite3
import sys
import warnings
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from enum import Enum
from importlib import import_module
from typing import Any
from urllib.parse import urlsplit

import pawl

LIBRARY, DATABASE, SERVER = sys.argv[1:]
URL = urlsplit(DATABASE)
IS_POSTGRES = URL.scheme == "postgres"
ADDRESS = {"host": URL.hostname, "port": URL.port, "user": URL.username}


@contextmanager
def django_cursor(autocommit: bool) -> Iterator[Any]:
    settings = import_module("django.conf").settings
    if not settings.configured:
        engine = f"django.db.backends.{'postgresql' if IS_POSTGRES else 'mysql'}"
        address = {key.upper(): value for key, value in ADDRESS.items()}
        settings.configure(DATABASES={"default": {"ENGINE": engine, "NAME": URL.path[1:], **address}})
    with ExitStack() as stack:
        if not autocommit:
            stack.enter_context(import_module("django.db.transaction").atomic())
        yield import_module("django.db").connection.cursor()


@contextmanager
def sqlalchemy_cursor(autocommit: bool) -> Iterator[Any]:
    options = {"isolation_level": "AUTOCOMMIT"} if autocommit else {}
    engine = import_module("sqlalchemy").create_engine(DATABASE.replace("postgres:", "postgresql:", 1), **options)
    with import_module("sqlalchemy.orm").Session(engine) as session, session.begin():
        yield session.connection().connection.cursor()


@contextmanager
def driver_cursor(autocommit: bool) -> Iterator[Any]:
    driver = import_module(LIBRARY)
    if IS_POSTGRES:
        db = driver.connect(DATABASE)
        db.autocommit = autocommit
    else:
        db = driver.connect(database=URL.path[1:], autocommit=autocommit, **ADDRESS)
    with closing(db):
        yield db.cursor()
        db.commit()


class Wrapper:
    """Hides a cursor's driver, as a tracing library might."""

    def __init__(self, cursor: Any) -> None:
        self.execute, self.fetchall = cursor.execute, cursor.fetchall


class Names(str, Enum):
    POOL = "pool"
    FENCE = "pawl_fence"


class Holder:
    """Each method is a command."""

    def __init__(self) -> None:
        self.transaction = ExitStack()

    def acquire(self, name: str, **options: Any) -> str:
        self.lease = pawl.Client(SERVER).acquire(name, **options)
        return str(self.lease.token)

    def acquire_by_enum(self) -> str:
        return self.acquire(Names.POOL, permits=2, ttl=60)

    def fence_by_enum(self, option: str) -> list[str]:
        return self.fence(**{option: Names.FENCE})

    def release(self) -> None:
        self.lease.release()

    def remaining(self) -> float:
        return self.lease.remaining

    def begin(self, autocommit: bool = False) -> None:
        open_cursor = {"django": django_cursor, "sqlalchemy": sqlalchemy_cursor}.get(LIBRARY, driver_cursor)
        self.cursor = self.transaction.enter_context(open_cursor(autocommit))

    def fence(self, cursor: str = "plain", **options: Any) -> list[str]:
        cursors: dict[str, Callable[[], Any]] = {
            "plain": lambda: self.cursor,
            "wrapper": lambda: Wrapper(self.cursor),
            "dictionaries": self._dictionary_cursor,
            "connection": lambda: self.cursor.connection,
            "sqlite": lambda: sqlite3.connect(":memory:").cursor(),
            "async": lambda: asyncio.run(import_module("psycopg").AsyncConnection.connect(DATABASE)).cursor(),
        }
        with warnings.catch_warnings(record=True) as caught:
            self.lease.fence(cursors[cursor](), **options)
        return [str(each.message) for each in caught]

    def sql(self, text: str) -> object:
        self.cursor.execute(text)
        return self.cursor.fetchall()[0][0] if self.cursor.description else None

    def commit(self) -> None:
        self.transaction.close()

    def _dictionary_cursor(self) -> Any:
        if IS_POSTGRES:
            return self.cursor.connection.cursor(row_factory=import_module("psycopg.rows").dict_row)
        return self.cursor.connection.cursor(import_module("pymysql.cursors").SSDictCursor)


holder = Holder()
for line in sys.stdin:
    command, arguments = json.loads(line)
    try:
        result = {"value": getattr(holder, command)(**arguments)}
    except Exception as error:  # noqa: BLE001 (the test asserts on the error)
        holder.transaction.__exit__(type(error), error, None)
        fields = {name: getattr(error, name, None) for name in ("code", "retryable")}
        result = {"error": {"name": type(error).__name__, "message": str(error), **fields}}
    print(json.dumps(result), flush=True)
