"""Rejections: domain errors that callers see."""

from typing import Any


class Rejection(Exception):
    """Raised to reject a command or query. Nothing is recorded.

    `code` is short and stable, for programs. `message` is a sentence for people. `status` is from 400 to 499.
    """

    def __init__(self, code: str, message: str, *, status: int = 422, details: Any = None):
        super().__init__(f"{code}: {message}")
        self.code, self.message, self.status, self.details = code, message, status, details
