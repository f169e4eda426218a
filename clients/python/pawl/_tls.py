"""Creates the TLS settings for a client that wasn't given any."""

from __future__ import annotations

import os
import ssl


def default_context() -> ssl.SSLContext:
    """Trusts the certificates in the file that $PAWL_SERVER_CA names, or else the system's."""
    path = os.environ.get("PAWL_SERVER_CA")
    try:
        return ssl.create_default_context(cafile=path)
    except OSError as error:
        # Python's error doesn't say which file it means. Programs may catch its class, so only change its text.
        if path:
            shown = "PEM text instead of a path" if "-----BEGIN" in path else repr(path)
            error.strerror = f"Can't load the CA file in PAWL_SERVER_CA ({shown}): {error.strerror}"
            error.args = (error.errno, error.strerror)
        raise
