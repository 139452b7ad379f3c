"""Requests to servers on loopback."""

import contextlib
import http.client
import json
from typing import Any

from connectors.waiting import TIMEOUT_S


def request(
    port: int, method: str, path: str, body: bytes | None = None, content_type: str = "application/json"
) -> tuple[int, bytes]:
    """Returns the status and the body. Every failure is an `OSError`."""
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=TIMEOUT_S)) as connection:
        try:
            connection.request(method, path, body, {"content-type": content_type} if body else {})
            response = connection.getresponse()
            return response.status, response.read()
        except http.client.HTTPException as error:
            raise OSError(f"{method} {path}: {error!r}") from error


def get(port: int, path: str) -> Any:
    """Returns the JSON of a successful response."""
    status, body = request(port, "GET", path)
    if status != 200:
        raise OSError(f"GET {path} has the status {status}: {body.decode(errors='replace')}")
    return json.loads(body)
