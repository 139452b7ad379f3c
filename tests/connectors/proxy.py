"""A load balancer between a connector and the nodes, which can hold records in flight."""

import contextlib
import itertools
import re
import socket
import threading
from typing import Self

from connectors.process import free_port

SERIAL = re.compile(rb'"serial": ?(\d+)\D')
# A serial may be split between two reads.
OVERLAP_BYTES = 32


class Valve:
    """One direction of all connections. While it is shut, bytes with a record at or above a serial wait."""

    def __init__(self) -> None:
        self.changed = threading.Condition()
        self.shut_from: int | None = None
        # The node's port for each connection that waits.
        self.held: list[int] = []
        self.highest_passed = -1

    def shut(self, serial: int) -> None:
        with self.changed:
            self.shut_from = serial

    def open(self) -> None:
        with self.changed:
            self.shut_from = None
            self.changed.notify_all()

    def wait_passed(self, serial: int, timeout_s: float) -> bool:
        """Whether a record at or above the serial has passed. Returns as soon as that is so."""
        with self.changed:
            return self.changed.wait_for(lambda: self.highest_passed >= serial, timeout_s)

    def pump(self, sender: socket.socket, receiver: socket.socket, port: int) -> None:
        """Copies until the sender has closed. What a killed sender has sent still arrives, as in a network."""
        tail = b""
        with contextlib.suppress(OSError):
            while data := sender.recv(1 << 16):
                serial = max(map(int, SERIAL.findall(tail + data)), default=-1)
                tail = (tail + data)[-OVERLAP_BYTES:]
                self.admit(serial, port)
                receiver.sendall(data)
                with self.changed:
                    self.highest_passed = max(self.highest_passed, serial)
                    self.changed.notify_all()
        with contextlib.suppress(OSError):
            receiver.shutdown(socket.SHUT_WR)

    def admit(self, serial: int, port: int) -> None:
        with self.changed:
            self.held.append(port)
            self.changed.wait_for(lambda: self.shut_from is None or serial < self.shut_from)
            self.held.remove(port)

    def holder(self) -> int | None:
        """The node's port of a connection whose records wait."""
        with self.changed:
            return self.held[0] if self.held else None


class Proxy:
    """Gives each connection to the next node that accepts it."""

    # A valve that is shut from this serial also holds bytes without a record.
    EVERYTHING = -1

    def __init__(self, node_ports: list[int]) -> None:
        self.node_ports, self.port = node_ports, free_port()
        self.requests, self.responses = Valve(), Valve()
        self.clients: set[socket.socket] = set()
        self.listener = socket.create_server(("127.0.0.1", self.port))

    def __enter__(self) -> Self:
        threading.Thread(target=self.accept, daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()
        self.open()

    def open(self) -> None:
        self.requests.open()
        self.responses.open()

    def cut(self) -> None:
        """Ends all connections. The responses that wait are lost."""
        for client in self.clients.copy():
            with contextlib.suppress(OSError):
                client.shutdown(socket.SHUT_RDWR)

    def accept(self) -> None:
        with contextlib.suppress(OSError):
            for turn in itertools.count():
                threading.Thread(target=self.serve, args=(self.listener.accept()[0], turn), daemon=True).start()

    def serve(self, client: socket.socket, turn: int) -> None:
        first = turn % len(self.node_ports)
        with client:
            for port in self.node_ports[first:] + self.node_ports[:first]:
                with socket.socket() as node:
                    if node.connect_ex(("127.0.0.1", port)) == 0:
                        self.relay(client, node, port)
                        return

    def relay(self, client: socket.socket, node: socket.socket, port: int) -> None:
        for end in (client, node):
            end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        requests = threading.Thread(target=self.requests.pump, args=(client, node, port), daemon=True)
        self.clients.add(client)
        requests.start()
        self.responses.pump(node, client, port)
        requests.join()
        self.clients.remove(client)
