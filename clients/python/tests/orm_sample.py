"""Runs an ORM's sample from the README in an application that has loaded an invoice before another holder changed it."""

from __future__ import annotations

import sys
from importlib import import_module
from typing import Any
from urllib.parse import urlsplit

import pawl

LIBRARY, DATABASE, REPLICA, SERVER, SAMPLE = sys.argv[1:]
client = pawl.Client(SERVER)


class ReplicaRouter:
    def db_for_read(self, model: object, **hints: object) -> str:
        return "replica"


def add_as_another_holder(db: Any) -> None:
    with client.acquire("invoice:42") as lease:
        cursor = db.cursor()
        lease.fence(cursor)
        cursor.execute("UPDATE invoice SET total = total + 100")
        db.commit()


def django_database(text: str) -> dict[str, object]:
    url = urlsplit(text)
    engine = f"django.db.backends.{'postgresql' if url.scheme == 'postgres' else 'mysql'}"
    return {"ENGINE": engine, "NAME": url.path[1:], "HOST": url.hostname, "PORT": url.port, "USER": url.username}


def django_application() -> dict[str, object]:
    databases = {"default": django_database(DATABASE), "replica": django_database(REPLICA)}
    import_module("django.conf").settings.configure(DATABASES=databases, DATABASE_ROUTERS=[ReplicaRouter()])
    import_module("django").setup()
    models = import_module("django.db.models")
    meta = type("Meta", (), {"app_label": "shop", "db_table": "invoice"})
    model: Any = type("Invoice", (models.Model,), {"__module__": "shop", "Meta": meta, "total": models.IntegerField()})
    invoice = model.objects.get(id=42)
    other = import_module("django.db").connections.create_connection("default")
    other.set_autocommit(False)
    add_as_another_holder(other)
    return {"Invoice": model, "invoice": invoice}


def sqlalchemy_application() -> dict[str, object]:
    sql, orm = import_module("sqlalchemy"), import_module("sqlalchemy.orm")
    engine = sql.create_engine(DATABASE.replace("postgres:", "postgresql:", 1))
    columns = {"id": sql.Column(sql.Integer, primary_key=True), "total": sql.Column(sql.Integer)}
    model = type("Invoice", (orm.declarative_base(),), {"__tablename__": "invoice", **columns})
    session = orm.Session(engine, expire_on_commit=False)
    with session.begin():
        invoice = session.get(model, 42)
    add_as_another_holder(engine.raw_connection())
    return {"Invoice": model, "invoice": invoice, "engine": engine, "session": session}


application = django_application() if LIBRARY == "django" else sqlalchemy_application()
exec(SAMPLE, {"client": client, **application})  # noqa: S102 (the sample is the code under test)
