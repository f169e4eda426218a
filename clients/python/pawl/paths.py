"""Where a request names its lock."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import TypeVar
from urllib.parse import quote

T = TypeVar("T")

#: Names that proxies rewrite in a path, also if they are percent-encoded. A lone surrogate can't be encoded at all.
_REWRITTEN = re.compile(r"^\.{0,2}$|[/\\;%\ud800-\udfff]")


def about_lock(name: str, action: str, body: dict[str, object], send: Callable[[str, dict[str, object]], T]) -> T:
    """Calls `send` with the path and the body of a request about a lock."""
    if _REWRITTEN.search(name):
        return send(f"/v1/lock/{action}", {**body, "name": name})
    return send(f"/v1/locks/{quote(name, safe='')}/{action}", body)
