"""Workflows: processes with named steps. If a step fails, the steps before it are undone, the last one first."""

import copy
import string
from dataclasses import KW_ONLY, dataclass, field, make_dataclass, replace
from functools import partial
from typing import Any, Callable, Generic, Literal, Sequence, TypeVar
from urllib.parse import quote

from ._codec import body_codec, codec_of, encode
from ._decorators import summary
from ._definition import Definition, EventKind, NamedEvent, Operation, add_new
from ._effects import HttpRequest, Message, Timer
from ._rejection import Rejection

T = TypeVar("T")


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
class _Process:
    input: Any = None
    results: list[list] = field(default_factory=list)
    status: Literal["new", "running", "undoing", "stopped", "completed", "failed"] = "new"
    failure: _Failure | None = None
    undo_failure: _Failure | None = None
    action: int = 0  # The number of events so far. It identifies the action in progress.

    def apply(self, value, name):
        self.action += 1
        match name:
            case "started":
                self.input, self.status = value, "running"
            case "step-failed":
                self.results += [[value.step, None]] if value.may_have_effect else []
                self.failure, self.status = value, "undoing" if self.results else "failed"
            case "step-undone":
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


class Workflow:
    """An entity type whose command `start` takes an `input_type`. `removed` names steps of earlier versions."""

    def __init__(self, input_type: type, *steps: Step, removed: Sequence[str] = ()):
        self._steps = {step.name: step for step in steps}
        state = codec_of(make_dataclass("Process", [("input", input_type | None, None)], bases=(_Process,)))
        definition = self._stead_definition = Definition(summary(input_type), state)
        nothing = body_codec(None)
        definition.commands = {
            "start": Operation("Starts the process.", codec_of(input_type), nothing, self._start),
            "retry": Operation("Continues a process that could not undo a step.", nothing, nothing, self._retry),
            "continue": Operation("Gets the results of steps.", codec_of(Any), nothing, self._continue),
        }
        definition.queries["status"] = Operation("Returns how far the process is.", nothing, state, lambda process, *_: process)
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
        self._advance(process, ctx, "started", value)

    def _retry(self, process, ctx, _):
        if process.status != "stopped":
            raise Rejection("not-stopped", "The process has not stopped.", status=409)
        self._advance(process, ctx, "retried")

    def _continue(self, process, ctx, body):
        if ctx.sender not in [("response", ""), ("timer", "step")]:
            raise Rejection("unknown-command", "Only the process itself sends this command.", status=404)
        action_id = body.get("context") or body
        if action_id.get("action") != process.action:
            return
        step, is_running = action_id["step"], process.status == "running"
        if failure := _failure(action_id, body):
            self._advance(process, ctx, "step-failed" if is_running else "undo-failed", _Failure(step, *failure))
        elif is_running and step in self._stead_definition.events:
            self._advance(process, ctx, step, body.get("reply"))
        else:
            self._advance(process, ctx, "step-dropped" if is_running else "step-undone", step)

    def _advance(self, process, ctx, name, value=None):
        """Records an event. Then starts the first step without a result, or undoes the latest step."""
        ctx.record(NamedEvent(name, value))
        process = copy.deepcopy(process)
        process.apply(value, name)
        progress = Progress(ctx.id, process.input, dict(process.results))
        if process.status == "running":
            if step := next((step for name, step in self._steps.items() if name not in progress.results), None):
                _start_action(process, ctx, step.name, step.action(progress), step.time_limit_ms)
            else:
                ctx.record(NamedEvent("completed"))
        elif process.status == "undoing":
            latest = process.results[-1][0]
            if (step := self._steps.get(latest)) and step.undo:
                _start_action(process, ctx, latest, step.undo(progress), None)
            else:
                self._advance(process, ctx, "step-undone", latest)


def _failure(action_id, body):
    """Why an action has failed, and whether it may have taken effect. `None` if it has succeeded."""
    if action_id.get("is_time_limit"):
        return "it has reached its time limit", True
    if rejection := body.get("rejection"):
        return rejection["message"], rejection["code"] in ("request-failed", "response-too-large")
    if action_id.get("is_http") and (reply := body["reply"])["status"] >= 400:
        return f"status {reply['status']}: {encode(reply.get('body')).decode()}", False
    return None


def _start_action(process, ctx, step, action, time_limit_ms):
    action_id = {"step": step, "action": process.action}
    if isinstance(action, Wait):
        return ctx.set_timer(Timer("step", "continue", action_id | {"is_time_limit": False}, after_ms=action.delay_ms))
    action = replace(action, respond_with="continue", context=action_id | {"is_http": isinstance(action, HttpRequest)})
    if isinstance(action, HttpRequest):
        # The key is the same after `retry`: a service must not refund twice.
        key = f"{ctx.entity_type}/{ctx.id}/{step}/{'undo' if process.status == 'undoing' else 'do'}"
        headers = {name.lower(): value for name, value in (action.headers or {}).items()}
        ctx.request(replace(action, headers={"idempotency-key": quote(key, safe=string.punctuation)} | headers))
    else:
        ctx.send(action)
    if time_limit_ms is not None:
        ctx.set_timer(Timer("step", "continue", action_id | {"is_time_limit": True}, after_ms=time_limit_ms))
