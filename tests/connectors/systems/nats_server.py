"""A process of `nats-server`, and calls of its JetStream with nats-py."""

import asyncio
import shutil
from collections.abc import Awaitable, Callable, Iterable
from pathlib import Path
from typing import Any, TypeVar

import nats
from nats.aio.msg import Msg
from nats.js import JetStreamContext, api

from connectors.process import Process, free_port
from connectors.waiting import TIMEOUT_S

IN_FLIGHT_MAX = 500

T = TypeVar("T")


class NatsServer(Process):
    def __init__(self, directory: Path, name: str, settings: str = "", **login: Any) -> None:
        """`login` has the options with which nats-py connects."""
        self.port, self.store, self.login = free_port(), directory / name, login
        self.url = f"nats://127.0.0.1:{self.port}"
        file = directory / f"{name}.conf"
        file.write_text(f'listen: "127.0.0.1:{self.port}"\njetstream {{ store_dir: "{self.store}" }}\n{settings}')
        program = shutil.which("nats-server") or "/usr/sbin/nats-server"
        super().__init__([program, "--config", file], directory / f"{name}.log")

    def start(self) -> None:
        known = len(self.output()) if self.log.exists() else 0
        super().start()
        self.wait_until("nats-server is ready", lambda: "Server is ready" in self.output()[known:])

    def call(self, operation: Callable[[JetStreamContext], Awaitable[T]]) -> T:
        """Runs the operation on a new connection, so that restarts of the server don't matter."""

        async def connect_and_call() -> T:
            client = await nats.connect(self.url, allow_reconnect=False, connect_timeout=int(TIMEOUT_S), **self.login)
            try:
                return await operation(client.jetstream(timeout=TIMEOUT_S))
            finally:
                await client.close()

        return asyncio.run(connect_and_call())

    def add_stream(self, name: str, **settings: Any) -> None:
        self.call(lambda jetstream: jetstream.add_stream(name=name, subjects=[f"{name}.>"], **settings))

    def edit_stream(self, name: str, **settings: Any) -> None:
        self.call(lambda jetstream: jetstream.update_stream(name=name, subjects=[f"{name}.>"], **settings))

    def state(self, stream: str) -> api.StreamState:
        return self.call(lambda jetstream: jetstream.stream_info(stream)).state

    def publish(self, messages: Iterable[tuple[str, bytes]]) -> None:
        """Returns when the streams have acknowledged all messages."""

        async def publish_all(jetstream: JetStreamContext) -> None:
            pending = []
            for subject, payload in messages:
                pending.append(await jetstream.publish_async(subject, payload))
                if len(pending) == IN_FLIGHT_MAX:
                    await asyncio.wait_for(asyncio.gather(*pending), TIMEOUT_S)
                    pending.clear()
            await asyncio.wait_for(asyncio.gather(*pending), TIMEOUT_S)

        self.call(publish_all)

    def messages(self, stream: str) -> list[Msg]:
        """All messages of the stream, in its order."""

        async def read_all(jetstream: JetStreamContext) -> list[Msg]:
            count = (await jetstream.stream_info(stream)).state.messages
            subscription = await jetstream.subscribe(f"{stream}.>", stream=stream, ordered_consumer=True)
            return [await subscription.next_msg(TIMEOUT_S) for _ in range(count)]

        return self.call(read_all)
