"""Write stateful entities for Stead in Python.

An entity type is a class with `@entity`. Its fields are the state. A `@command` decides and records events, an
`@apply` method changes the state for one kind of event, and a `@query` reads the state. Type hints define the JSON.
"""

from ._codec import Limits
from ._collection import Collection, CollectionReader
from ._context import After, Context, QueryContext, Sender
from ._decorators import Body, OpenBody, apply, command, entity, query
from ._effects import HttpRequest, Message, Response, Timer
from ._rejection import Rejection

__all__ = [
    "After", "Body", "Collection", "CollectionReader", "Context", "HttpRequest", "Limits", "Message", "OpenBody",
    "QueryContext", "Rejection", "Response", "Sender", "Timer", "apply", "command", "entity", "query",
]
