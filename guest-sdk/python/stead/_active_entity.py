"""An entity in memory. Components and native tests use the same code for commands, queries and replay."""

from ._codec import Mismatch, Mode, encode
from ._context import After, Context, QueryContext
from ._rejection import Rejection


class ActiveEntity:
    __slots__ = ("definition", "host", "id", "state")

    def __init__(self, definition, host, id, snapshot=None):
        self.definition, self.host, self.id = definition, host, id
        self.state = definition.state.cls() if snapshot is None else definition.state.decode(snapshot, Mode.SNAPSHOT)

    def handle(self, name, body):
        """Returns the events, the reply, the lifecycle and the effects."""
        operation, context = self.definition.commands[name], Context(self.host, self.id, self.definition)
        reply = self._call(operation, context, body)
        # A plain reply may refer to the state, so it is encoded before the state changes.
        encoded = None if isinstance(reply, After) else operation.reply.encode(reply)
        self.host.begin_apply()
        try:
            self.apply(context._events)
            if encoded is None:
                encoded = operation.reply.encode(reply.compute())
        except Rejection as rejection:
            raise RuntimeError("only a command or query can reject; the events are already applied") from rejection
        return context._events, encoded, context._lifecycle, context._effects

    def query(self, name, body):
        operation = self.definition.queries[name]
        return operation.reply.encode(self._call(operation, QueryContext(self.host, self.id), body))

    def apply(self, events):
        for name, body in events:
            kind = self.definition.events.get(name)
            if kind is None:
                raise Mismatch(f'event "{name}": the code has no such event')
            try:
                event = kind.codec.decode(body, Mode.EVENT)
            except Mismatch as mismatch:
                raise Mismatch(f'event "{name}": {mismatch}') from None
            kind.apply(self.state, event)

    def snapshot(self):
        return encode(self.state)

    def _call(self, operation, context, body):
        try:
            argument = operation.argument.decode(body, operation.argument.argument_mode(self.host))
        except Mismatch as mismatch:
            details = {"path": mismatch.path.lstrip(".")}
            raise Rejection("malformed-body", f"the body: {mismatch}", status=400, details=details) from None
        fields = vars(self.state).copy()
        try:
            return operation.call(self.state, context, argument)
        finally:
            # This finds assignments to fields. Tests also find deeper changes.
            if vars(self.state) != fields:
                raise RuntimeError("only an @apply method may change the state; record an event")
