"""The entity of src/lib.rs in Python."""

import logging
import json
import time
from dataclasses import dataclass, field
from typing import Annotated

from stead import After, Body, Context, HttpRequest, Limits, Message, OpenBody, QueryContext, Rejection, Response, Timer
from stead import apply, command, entity, query

Count = Annotated[int, Limits(0, 2**32 - 1)]


@dataclass
class Added:
    amount: int


@dataclass
class Noted:
    text: str


@dataclass
class Stamped:
    pass


@dataclass
class Values:
    ratio: float
    flag: bool
    items: list[Count]
    labels: dict[str, str]
    inner: Noted | None


@dataclass
class Observed:
    inner: Noted


@dataclass
class Found:
    flag: bool | None
    note: Noted | None
    tags: list[str]
    scores: dict[str, int]


@entity
class Probe:
    total: int = 0
    notes: list[str] = field(default_factory=list)

    @command
    def add(self, ctx: Context, amount: int, times: Count = 1) -> After[int]:
        for _ in range(times):
            ctx.record(Added(amount))
        if amount < 0:
            raise Rejection("negative", "It is negative.", status=409, details=Added(amount))
        return After(lambda: self.total)

    @command
    def note(self, ctx: Context, text: str) -> list[str]:
        logging.info("noting %s", text)
        ctx.record(Noted(text))
        return self.notes

    @command
    def stamp(self, ctx: Context) -> int:
        ctx.record(Stamped())
        return int(time.time())

    @command
    def inspect(self, ctx: Context) -> str:
        assert ctx.random_uuid() != ctx.random_uuid()
        claims = json.dumps(ctx.claims, separators=(",", ":"))
        return f"{ctx.entity_type}/{ctx.id} {ctx.now_ms} {ctx.sender.kind}:{ctx.sender.name}{ctx.subject or ''} {claims}"

    @command
    def notify(self, ctx: Context):
        ctx.send(Message("probe/2", "add", Added(1), respond_with="answered", context="first"))
        ctx.publish("news", "a", 7)
        secrets = {"authorization": "token"}
        ctx.request(HttpRequest("POST", "https://example.com/", 7, headers={"a": "b"}, secret_headers=secrets, retry_ms=1000))
        ctx.set_timer(Timer("after", "add", {"amount": 1}, after_ms=-1.5))
        ctx.set_timer(Timer("at", "stamp", at_ms=5000))
        ctx.set_timer(Timer("every", "stamp", every_ms=60_000))
        ctx.set_timer(Timer("cron", "stamp", cron="0 8 * * *"))
        ctx.cancel_timer("every")

    @command
    def answered(self, ctx: Context, response: Body[Response]):
        ctx.record(Noted(response.rejection.code) if response.rejection else Added(response.reply))

    @command
    def observe(self, ctx: Context, event: OpenBody[Observed]):
        ctx.record(event.inner)

    @command
    def remove(self, ctx: Context, purge: Body[bool]):
        ctx.delete(purge_events=purge)

    @command
    def misbehave(self, ctx: Context, how: Body[str]):
        ctx.record(Stamped())
        while how == "loop":
            pass
        if how == "recurse":
            self.misbehave(ctx, how)
        elif how == "allocate":
            bytearray(200 << 20)
        else:
            raise ValueError("on purpose")

    @command
    def count(self, ctx: Context, key: str, amount: str) -> str:
        counts = ctx.collection("counts")
        counts.increment(key, int(amount))
        if amount == "0":
            raise Rejection("zero", "It is zero.")
        return str(counts.get(key, "none"))

    @command
    def tag(self, ctx: Context, key: str):
        ctx.collection("flags").set(key, True)
        ctx.cancel_timer("between")
        ctx.collection("notes").set(key, Noted('é"😀'), ttl_ms=1000)
        ctx.collection("notes").set("nothing", None)
        ctx.collection("tags").add(key, "a")
        ctx.collection("tags").add(key, "b", ttl_ms=1999.5)
        ctx.collection("scores").increment(key, -2, field="x")
        ctx.collection("scores").increment(key, 3, field="y", ttl_ms=3000)

    @command
    def untag(self, ctx: Context, key: str):
        ctx.collection("flags").set(key, False)
        ctx.collection("notes").delete(key)
        ctx.collection("tags").remove(key, "a")
        ctx.collection("scores").delete(key, field="x")

    @command
    def read_late(self, ctx: Context) -> After[bool]:
        ctx.record(Stamped())
        return After(lambda: ctx.collection("counts").get("a") is not None)

    @query
    def look_up(self, ctx: QueryContext, key: str) -> Found:
        return Found(
            ctx.collection("flags").get(key, type=bool),
            ctx.collection("notes").get(key, type=Noted | None),
            ctx.collection("tags").get(key, [], type=list[str]),
            ctx.collection("scores").get(key, {}, type=dict[str, int]),
        )

    @query
    def state(self) -> "Probe":
        return self

    @query
    def echo(self, values: Body[Values]) -> Values:
        return values

    @query
    def echo_bytes(self, data: Body[bytes]) -> bytes:
        return data

    @apply(aliases=["increased"])
    def added(self, event: Added):
        self.total += event.amount

    @apply
    def noted(self, event: Noted):
        self.notes.append(event.text)

    @apply
    def stamped(self, event: Stamped):
        self.notes.append(str(int(time.time())))
