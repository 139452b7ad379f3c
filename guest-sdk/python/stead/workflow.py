"""Workflows: processes with named steps. If a step fails, the steps before it are undone, the last one first."""

import copy
import math
import string
from dataclasses import KW_ONLY, dataclass, field, make_dataclass, replace
from functools import partial
from typing import Any, Callable, Generic, Literal, Sequence, TypeVar
from urllib.parse import quote

from ._codec import body_codec, codec_of, encode
from ._context import Context
from ._decorators import summary
from ._definition import Definition, EventKind, NamedEvent, Operation, add_new
from ._effects import HttpRequest, Message, Timer
from ._rejection import Rejection

T = TypeVar("T")

_TIME_LIMIT = "it has reached its time limit"
_LATE_RESPONSE = "its response has come after its time limit"
# Ends the reason of a failed undo, so that `retry` sends the same key.
_ESCAPED_KEYS = " (idempotency keys end with /escaped)"
# How long the host repeats a request by default.
_RETRY_MS = 60_000


@dataclass(frozen=True)
class Progress(Generic[T]):
    """The id of a process, what it works on, and the results of its steps so far."""

    id: str
    input: T
    results: dict[str, Any]


@dataclass(frozen=True)
class Wait:
    """The action of a step that only waits."""

    delay_ms: int


Action = Callable[[Progress], Message | HttpRequest | Wait]


@dataclass(frozen=True)
class Step:
    """A step. Its result is recorded as an event with its name. Without a result within the time limit, it fails."""

    name: str
    action: Action
    _: KW_ONLY
    undo: Action | None = None
    time_limit_ms: int | None = None


@dataclass
class _Failure:
    step: str
    reason: str
    may_have_effect: bool


@dataclass
class _Status:
    input: Any = None
    results: list[list] = field(default_factory=list)
    status: Literal["new", "running", "undoing", "stopped", "completed", "failed"] = "new"
    failure: _Failure | None = None
    undo_failure: _Failure | None = None
    action: int = 0  # The number of events so far. It identifies the action in progress.


@dataclass
class _Process(_Status):
    # The results of steps that were undone after a time limit. A repeated undo may need them.
    undone: list[list] = field(default_factory=list)

    def apply(self, value, name):
        self.action += 1
        match name:
            case "started":
                self.input, self.status = value, "running"
            case "step-failed":
                self.results += [[value.step, None]] if value.may_have_effect else []
                self.failure, self.status = value, "undoing" if self.results else "failed"
            case "step-undone":
                if self.failed_for(_TIME_LIMIT) or self.failed_for(_LATE_RESPONSE):
                    self.undone = self.undone + [result for result in self.results if result[0] == value]
                self.results = [result for result in self.results if result[0] != value]
                self.status = "undoing" if self.results else "failed"
            case "undo-failed":
                self.undo_failure, self.status = value, "stopped"
            case "retried":
                self.undo_failure, self.status = None, "undoing"
            case "completed":
                self.status = "completed"
            case "step-dropped":
                pass
            case step:
                self.results.append([step, value])

    def failed_for(self, reason: str) -> str | None:
        """The step that has failed for this reason."""
        return self.failure.step if self.failure and self.failure.reason == reason else None

    def waits_for(self, step: str | None, action: int | None) -> bool:
        """The event for a late response doesn't end the undo of another step."""
        is_interrupted = self.status == "undoing" and self.failed_for(_LATE_RESPONSE) not in (None, step)
        return action == self.action or (is_interrupted and action == self.action - 1)


def _status_of(process: _Process, *_: Any) -> _Status:
    """The encoder writes all fields of a value, whatever the reply's type is."""
    return _Status(**{name: value for name, value in vars(process).items() if name != "undone"})


class Workflow:
    """An entity type whose command `start` takes an `input_type`. `removed` names steps of earlier versions."""

    def __init__(self, input_type: type, *steps: Step, removed: Sequence[str] = ()):
        self._steps = {step.name: step for step in steps}
        fields = [("input", input_type | None, None)]
        state, status = (codec_of(make_dataclass("Process", fields, bases=(base,))) for base in (_Process, _Status))
        definition = self._stead_definition = Definition(summary(input_type), state)
        nothing = body_codec(None)
        definition.commands = {
            "start": Operation("Starts the process.", codec_of(input_type), nothing, self._start),
            "retry": Operation("Continues a process that could not undo a step.", nothing, nothing, self._retry),
            "continue": Operation("Gets the results of steps.", codec_of(Any), nothing, self._continue),
        }
        definition.queries["status"] = Operation("Returns how far the process is.", nothing, status, _status_of)
        for name, hint, text in [
            ("started", input_type, "The process was started."),
            ("step-failed", _Failure, "A step has failed, and the steps before it are undone."),
            ("step-undone", str, "A step was undone."),
            ("undo-failed", _Failure, "A step could not be undone."),
            ("retried", None, "The process continues to undo steps."),
            ("step-dropped", str, "The result of a removed step has arrived."),
            ("completed", None, "All steps have results."),
            *((name, Any, "The result of the step.") for name in [*(step.name for step in steps), *removed]),
        ]:
            add_new(definition.events, name, EventKind(text, body_codec(hint), partial(_Process.apply, name=name)))

    def _start(self, process, ctx, value):
        if process.status != "new":
            raise Rejection("already-started", "The process was started before.", status=409)
        _Run(self._steps, process, ctx, "%" in ctx.id).advance("started", value)

    def _retry(self, process, ctx, _):
        if process.status != "stopped":
            raise Rejection("not-stopped", "The process has not stopped.", status=409)
        _Run(self._steps, process, ctx, process.undo_failure.reason.endswith(_ESCAPED_KEYS)).advance("retried")

    def _continue(self, process, ctx, body):
        if ctx.sender not in [("response", ""), ("timer", "step")]:
            raise Rejection("unknown-command", "Only the process itself sends this command.", status=404)
        action_id = body.get("context") or body
        run = _Run(self._steps, process, ctx, action_id.get("is_escaped", False))
        if process.waits_for(action_id.get("step"), action_id.get("action")):
            run.take_result(action_id, body, is_known=action_id["step"] in self._stead_definition.events)
        elif ctx.sender.kind == "response" and process.failed_for(_TIME_LIMIT) == action_id.get("step", ""):
            run.take_late_response(action_id, body)


@dataclass
class _Run:
    """One command of a process. `process` is the state after the events that the command has recorded."""

    steps: dict[str, Step]
    process: _Process
    ctx: Context
    is_escaped: bool

    def take_result(self, action_id: dict, body: dict, is_known: bool) -> None:
        """Takes the response or timer of the action in progress."""
        step, failure = action_id["step"], _failure(action_id, body)
        if self.process.status != "running":
            if failure and self.is_escaped:
                failure.reason += _ESCAPED_KEYS
            self.advance("undo-failed" if failure else "step-undone", failure or step)
        # A success that can't be undone counts, however late it is.
        elif self.ctx.now_ms >= action_id.get("deadline_ms", math.inf) and (failure or self.undo_of(step)):
            self.advance("step-failed", _Failure(step, _TIME_LIMIT, True))
        elif failure:
            self.advance("step-failed", failure)
        elif is_known:
            self.advance(step, body.get("reply"))
        else:
            self.advance("step-dropped", step)

    def take_late_response(self, action_id: dict, body: dict) -> None:
        """Undoes a step again that may have taken effect after its undo."""
        step, failure = action_id["step"], _failure(action_id, body)
        if failure and not failure.may_have_effect:
            return
        undoing = self.process.results[-1][0] if self.process.status == "undoing" else None
        if undoing == step and (undo := self.undo_of(step)):
            # Requests to one receiver are sent in order, so such an undo is still to come.
            action = undo(self.progress())
            if _receiver(getattr(action, "url", getattr(action, "to", ""))) == _receiver(body["from"]):
                return
        if self.process.status == "stopped":
            self.record("retried")
        proceed = self.advance if undoing in (None, step) else self.record
        proceed("step-failed", _Failure(step, _LATE_RESPONSE, True))

    def undo_of(self, step: str) -> Action | None:
        return self.steps[step].undo if step in self.steps else None

    def progress(self) -> Progress:
        return Progress(self.ctx.id, self.process.input, dict(self.process.undone + self.process.results))

    def record(self, name: str, value: Any = None) -> None:
        self.ctx.record(NamedEvent(name, value))
        self.process = copy.deepcopy(self.process)
        self.process.apply(value, name)

    def advance(self, name: str, value: Any = None) -> None:
        """Records an event. Then starts the first step without a result, or undoes the latest step."""
        self.record(name, value)
        progress = self.progress()
        if self.process.status == "running":
            if step := next((step for name, step in self.steps.items() if name not in progress.results), None):
                self.start_action(step.name, step.action(progress), step.time_limit_ms)
            else:
                self.record("completed")
        elif self.process.status == "undoing":
            latest = self.process.results[-1][0]
            if undo := self.undo_of(latest):
                self.start_action(latest, undo(progress), None)
            else:
                self.advance("step-undone", latest)

    def start_action(self, step: str, action: Message | HttpRequest | Wait, time_limit_ms: int | None) -> None:
        action_id = {"step": step, "action": self.process.action} | ({"is_escaped": True} if self.is_escaped else {})
        context = action_id | {"is_http": isinstance(action, HttpRequest)}
        if isinstance(action, Wait):
            self.ctx.set_timer(Timer("step", "continue", action_id | {"is_time_limit": False}, after_ms=action.delay_ms))
        elif isinstance(action, HttpRequest):
            if time_limit_ms is not None:
                # The host ends the request at the time limit. With a timer, the undo could overtake an attempt.
                context["deadline_ms"] = self.ctx.now_ms + math.ceil(time_limit_ms)
                if time_limit_ms < (_RETRY_MS if action.retry_ms is None else action.retry_ms):
                    action = replace(action, retry_ms=time_limit_ms)
            headers = {name.lower(): value for name, value in (action.headers or {}).items()}
            headers = {"idempotency-key": self.idempotency_key(step)} | headers
            self.ctx.request(replace(action, respond_with="continue", context=context, headers=headers))
        else:
            self.ctx.send(replace(action, respond_with="continue", context=context))
            if time_limit_ms is not None:
                self.ctx.set_timer(Timer("step", "continue", action_id | {"is_time_limit": True}, after_ms=time_limit_ms))

    def idempotency_key(self, step: str) -> str:
        """The key is the same after `retry`: a service must not refund twice."""
        undo = "undo-again" if self.process.failed_for(_LATE_RESPONSE) == step else "undo"
        key = f"{self.ctx.entity_type}/{self.ctx.id}/{step}/{'do' if self.process.status == 'running' else undo}"
        return quote(key.replace("%", "%25") + "/escaped" if self.is_escaped else key, safe=string.punctuation)


def _failure(action_id, body):
    """Why an action has failed. `None` if it has succeeded."""
    step = action_id["step"]
    if action_id.get("is_time_limit"):
        return _Failure(step, _TIME_LIMIT, True)
    if rejection := body.get("rejection"):
        return _Failure(step, rejection["message"], rejection["code"] in ("request-failed", "response-too-large"))
    if action_id.get("is_http") and not 200 <= (status := body["reply"]["status"]) < 300:
        reason = f"status {status}: {encode(body['reply'].get('body')).decode()}"
        return _Failure(step, reason, status in (302, 303) or status > 501)
    return None


def _receiver(target: str) -> str:
    """The host of a URL, or the address of an entity."""
    return target.split("/")[2] if target.startswith(("http://", "https://")) else target
