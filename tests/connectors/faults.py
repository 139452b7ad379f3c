"""The scenario `faults`: the connector, a leader and the server are killed, and a frozen instance wakes up.

Both directions run at once, and suffer the same faults. Each fault happens once with records that are caught in
flight. The long form repeats each fault at random moments of a free flow.
"""

import collections
import math
import random
import time
from collections.abc import Callable, Iterator, Sequence

from connectors.driver import Direction, Driver
from connectors.pipeline import Pipeline, pipelines
from connectors.proxy import Proxy
from connectors.records import Guarantee
from connectors.stead import Stead
from connectors.waiting import TIMEOUT_S, require, wait_until

RECORDS_SHORT, RECORDS_LONG = 3_000, 100_000
RANDOM_ROUNDS_LONG = 2
# In this time, a sink sends the records that it has got to its frozen server.
SINK_WRITE_S = 0.3
# A random fault follows the release of the records within this time.
RANDOM_DELAY_S = 0.15
ATTEMPTS_MAX = 10

# Injects a fault, and returns the function that heals it.
Fault = Callable[[], Callable[[], None]]


def run(stead: Stead, driver: Driver, directions: Sequence[Direction], is_long: bool) -> Iterator[str]:
    rounds = RANDOM_ROUNDS_LONG if is_long else 0
    total = RECORDS_LONG if is_long else RECORDS_SHORT
    # Each of the four faults takes a share, a frozen instance three more, and the start and the end one each.
    share = math.ceil(total / (7 * (1 + rounds) + 2))
    with pipelines(stead, driver, directions, share) as flows:
        scenario = Scenario(stead, driver, flows, share)
        for name, fault in scenario.faults().items():
            scenario.inject_in_flight(name, fault)
        for _ in range(rounds):
            for name, fault in scenario.faults().items():
                scenario.inject_at_random(name, fault)
        for flow in flows:
            flow.send(max(total - len(flow.sent), share))
        for flow in flows:
            yield f"{flow.direction.value}: {flow.finish()}; {scenario.describe()}"
            # A source without deduplication is the control: it shows that these faults double records.
            if flow.is_source and flow.guarantee is Guarantee.AT_LEAST_ONCE:
                require(flow.count() > len(flow.sent), "the faults have made the source repeat no record")


class Scenario:
    def __init__(self, stead: Stead, driver: Driver, flows: list[Pipeline], share: int) -> None:
        self.stead, self.driver, self.flows, self.share = stead, driver, flows, share
        self.sources = [flow for flow in flows if flow.is_source]
        self.sinks = [flow for flow in flows if not flow.is_source]
        self.injected: collections.Counter[str] = collections.Counter()
        self.caught = 0
        # The node through which the latest caught records went.
        self.busy_port: int | None = None

    def faults(self) -> dict[str, Fault]:
        server = {"server killed": self.kill_server} if self.driver.server else {}
        return {
            "connector killed": self.kill_connectors,
            "leader killed": self.kill_leader,
            **server,
            "instance frozen": self.freeze_connectors,
        }

    def describe(self) -> str:
        counts = ", ".join(f"{name} {count} ×" for name, count in self.injected.items())
        return f"{counts}; {self.caught} of them with records caught in flight"

    def inject_in_flight(self, name: str, fault: Fault) -> None:
        """Stead has stored records, and the source gets no response. A sink has got records, and its server is frozen.

        A sink without a server can be quicker than the fault, which is then repeated.
        """
        for _ in range(ATTEMPTS_MAX):
            first = self.catch()
            # The request of a frozen source arrives only after its successor has sent the same records.
            unanswered = [] if fault == self.freeze_connectors else self.sources
            for flow in unanswered:
                self.store_without_response(flow)
            if self.sinks:
                self.driver.freeze()
                self.release_to_sinks(first)
                time.sleep(SINK_WRITE_S if self.driver.server else 0)
            heal = fault()
            for flow in unanswered:
                flow.instance.proxy.cut()
            was_in_flight = self.driver.server or all(flow.missing() for flow in self.sinks)
            self.driver.thaw()
            self.recover(name, heal)
            if was_in_flight:
                self.caught += 1
                return
        require(False, f"{name}: no record was in flight in {ATTEMPTS_MAX} attempts")

    def inject_at_random(self, name: str, fault: Fault) -> None:
        self.catch()
        for flow in self.flows:
            flow.instance.proxy.open()
        time.sleep(random.uniform(0, RANDOM_DELAY_S))
        self.recover(name, fault())

    def catch(self) -> dict[Pipeline, int]:
        """Returns the first serial of the caught records."""
        first = {flow: len(flow.sent) for flow in self.flows}
        for flow in self.flows:
            flow.catch(self.share)
        self.busy_port = random.choice(self.flows).record_valve.holder()
        return first

    def release_to_sinks(self, first: dict[Pipeline, int]) -> None:
        for flow in self.sinks:
            flow.record_valve.open()
            require(flow.record_valve.wait_passed(first[flow], TIMEOUT_S), "the proxy has passed no record")

    def store_without_response(self, source: Pipeline) -> None:
        """Lets the caught records pass, and waits until Stead has some of them."""
        missing = source.missing()
        source.instance.proxy.responses.shut(Proxy.EVERYTHING)
        source.record_valve.open()
        source.connector.wait_until("Stead has stored caught records", lambda: source.missing() < missing)

    def recover(self, name: str, heal: Callable[[], None]) -> None:
        self.injected[name] += 1
        for flow in self.flows:
            flow.instance.proxy.open()
        heal()
        self.wait_delivered()

    def wait_delivered(self) -> None:
        for flow in self.flows:
            flow.wait_delivered()

    def kill_connectors(self) -> Callable[[], None]:
        for flow in self.flows:
            flow.connector.require_running()
            flow.connector.kill()

        def restart() -> None:
            for flow in self.flows:
                flow.connector.start()

        return restart

    def kill_leader(self) -> Callable[[], None]:
        """Prefers the leader that has the connector's connection. The other nodes must deliver without it."""
        leaders = wait_until("a node leads", self.stead.leaders)
        victim = next((node for node in leaders if node.ingress == self.busy_port), leaders[0])
        victim.kill()

        def restart() -> None:
            self.wait_delivered()
            victim.start()
            victim.wait_ready()

        return restart

    def kill_server(self) -> Callable[[], None]:
        self.driver.kill()
        return self.driver.start

    def freeze_connectors(self) -> Callable[[], None]:
        """A second instance takes over. Then the first wakes up with its old work, and finally continues alone."""
        frozen = [flow.instance for flow in self.flows]
        for flow in self.flows:
            flow.connector.freeze()
            flow.instance = flow.new_instance()
            flow.connector.start()

        def wake() -> None:
            self.send_share()
            for instance in frozen:
                instance.proxy.open()
            # An instance that wakes up cancels its overdue request, so Stead must handle that request before.
            self.send_share()
            for instance in frozen:
                instance.connector.thaw()
            self.send_share()
            for flow, instance in zip(self.flows, frozen, strict=True):
                flow.stop_connector()
                flow.instance = instance

        return wake

    def send_share(self) -> None:
        for flow in self.flows:
            flow.send(self.share)
        self.wait_delivered()
