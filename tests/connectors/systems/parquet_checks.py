"""Further tests of the Parquet sink: the types of columns, refused logins, and unusual responses of S3."""

import contextlib
import datetime
import http.client
import http.server
import json
import math
import threading
from collections.abc import Callable, Iterator
from decimal import Decimal
from urllib.parse import urlsplit

import pyarrow.parquet

from connectors.driver import Direction, Driver
from connectors.records import Guarantee, Record, Stream, check_delivery, numbered, numbered_stream
from connectors.stead import Stead
from connectors.waiting import TIMEOUT_S, require

# Gets a request's method, its path, and a function that sends it to S3 and returns the status. Returns the status
# for the connector, or NO_RESPONSE.
Interception = Callable[[str, str, Callable[[], int]], int]
NO_RESPONSE = 0

COLUMNS = """
count = "integer"
ratio = "double"
price = "decimal(20,2)"
paid = "boolean"
due = "date"
tags = "json"
sent = { type = "timestamp", field = "time" }
zip = { type = "string", field = "address.zip" }
"""
FULL: Record = {
    "count": 2**63 - 1,
    "ratio": math.pi,
    "price": "-123456789012345678.90",
    "paid": True,
    "due": "1969-12-31",
    "tags": ["a"],
    "time": "2030-01-31T13:00:00.000001+01:00",
    "address": {"zip": "00700"},
}
FULL_ROW: Record = {
    "count": 2**63 - 1,
    "ratio": math.pi,
    "price": Decimal("-123456789012345678.90"),
    "paid": True,
    "due": datetime.date(1969, 12, 31),
    "tags": '["a"]',
    "sent": datetime.datetime(2030, 1, 31, 12, 0, 0, 1, datetime.UTC),
    "zip": "00700",
}
UNFIT: list[Record] = [{"count": 2**63}, {"count": 1.5}, {"ratio": 2**53 + 1}, {"price": 0.005}]


def readers_get_exact_values_and_the_rest_are_dead_letters(stead: Stead) -> None:
    # Only this check pays for these imports.
    import duckdb
    import pandas

    stream, refused, location = Stream("typed", {}), Stream("refused", {}), stead.directory / "typed"
    stead.deploy_topic(stream.name)
    stead.deploy_topic(refused.name)
    stead.publish(stream, [record | {"key": "k"} for record in [FULL, *UNFIT, {"count": None}]])
    toml = f"""
        name = "typed"
        dead-letter-topic = "refused"
        stead.url = "http://127.0.0.1:{stead.running().ingress}"
        from.stead = {{ type = "typed", start = "beginning" }}
        [to.parquet]
        location = "{location}"
        file-age = "1h"
        [to.parquet.columns]
        {COLUMNS}
    """
    for columns, succeeds, words in [
        ('cuont = "integer"', True, 'the column "cuont" stays empty'),
        ('key = "date"', False, 'the column "key" needs a date'),
    ]:
        status, output = stead.connector_from("sink-mistaken", toml + columns).check()
        require((status == 0) == succeeds and words in output, f"--check has exited with {status}: {output}")
    with stead.connector_from("sink-typed", toml) as connector:
        connector.start()
        connector.wait_until("the unfit values are dead letters", lambda: stead.count(refused) == len(UNFIT))
        require(connector.stop() == 0, "the connector has failed to stop")
    require('the column \\"price\\"' in json.dumps(stead.read(refused)), "no dead letter names the column")

    rows = pyarrow.parquet.read_table(location).to_pylist()
    found = [{name: row[name] for name in FULL_ROW} for row in rows]
    require(found == [FULL_ROW, dict.fromkeys(FULL_ROW)], f"pyarrow reads {found}")
    require([row["sequence"] for row in rows] == [1, len(UNFIT) + 2], f"pyarrow reads {rows}")
    age = datetime.datetime.now(datetime.UTC) - rows[0]["time"]
    require(abs(age) < datetime.timedelta(hours=1), f"the event is {age} old")

    frame = pandas.read_parquet(location, dtype_backend="pyarrow")
    require(frame["count"].sum() == FULL_ROW["count"], f"pandas reads {frame}")
    query = f"select sum(count), sum(price), max(data->>'$.address.zip') from '{location}/data/*.parquet'"
    sums = duckdb.connect(config={"autoinstall_known_extensions": False}).sql(query).fetchall()
    require(sums == [(FULL_ROW["count"], FULL_ROW["price"], "00700")], f"DuckDB reads {sums}")
    # With a filter, readers skip row groups by their statistics.
    for name in ("count", "price", "due", "sent", "zip"):
        matches = pyarrow.parquet.read_table(location, filters=[(name, "==", FULL_ROW[name])])
        require(matches.num_rows == 1, f"pyarrow finds {matches.num_rows} rows by {name}")


def check_names_a_wrong_password_and_a_missing_bucket(driver: Driver, stead: Stead) -> None:
    stream = numbered_stream("checked")
    stead.deploy_topic(stream.name)
    part, variables = driver.create(Direction.SINK, stream), dict(driver.variables())
    for toml, changed, succeeds, words in [
        (part, {}, True, "has no commit yet"),
        (part, {"AWS_SECRET_ACCESS_KEY": "wrong-password"}, False, "check AWS_ACCESS_KEY_ID"),
        (part.replace("s3://", "s3://missing-"), {}, False, "create the bucket"),
    ]:
        status, output = stead.connector(Direction.SINK, stream, toml, variables | changed).check()
        require((status == 0) == succeeds and words in output, f"--check has exited with {status}: {output}")
        require((variables | changed)["AWS_SECRET_ACCESS_KEY"] not in output, f"--check shows the password: {output}")


def server_that_ignores_conditions_is_refused(driver: Driver, stead: Stead) -> None:
    stream = numbered_stream("unconditional")
    stead.deploy_topic(stream.name)

    def accept(_method: str, _path: str, forward: Callable[[], int]) -> int:
        status = forward()
        return 200 if status == 412 else status

    with (
        intercepted(driver, accept) as variables,
        stead.connector(Direction.SINK, stream, driver.create(Direction.SINK, stream), variables) as connector,
    ):
        connector.start()
        require(connector.wait() != 0 and "ignores conditional writes" in connector.output(), connector.output())


def failure_of_each_step_of_a_commit_repeats_no_row(driver: Driver, stead: Stead) -> None:
    """S3 executes a request and reports an error, or reports a conflict although no other request exists."""
    stream = numbered_stream("ambiguous")
    stead.deploy_topic(stream.name)
    # The path's part, whether S3 executes the request, and the status. The client repeats no request after 400.
    faults = [
        ("/_staging/", True, 400),
        ("/_manifests/", True, 500),
        ("/_manifests/", True, NO_RESPONSE),
        ("/_manifests/", True, 400),
        ("/_manifests/", False, 409),
        ("/data/", False, 400),
        ("/data/", True, 400),
    ]
    armed: list[tuple[str, bool, int]] = []
    has_staged = threading.Event()

    def fail(method: str, path: str, forward: Callable[[], int]) -> int:
        if method == "PUT" and "/_staging/" in path:
            has_staged.set()
        if not (armed and has_staged.is_set() and method == "PUT" and armed[0][0] in path):
            return forward()
        _, is_executed, status = armed.pop()
        if is_executed:
            forward()
        return status

    sent: list[Record] = []
    with (
        intercepted(driver, fail) as variables,
        stead.connector(Direction.SINK, stream, driver.create(Direction.SINK, stream), variables) as connector,
    ):
        connector.start()
        connector.wait_ready()
        for fault in faults:
            has_staged.clear()
            armed.append(fault)
            sent.extend(numbered(len(sent), len(sent) + 10))
            stead.publish(stream, sent[-10:])
            connector.wait_until(f"the rows arrive after {fault}", lambda: driver.count(stream) >= len(sent))
            require(not armed, f"no request has met {fault}")
        require(connector.stop() == 0, connector.output())
    require("another instance" not in connector.output(), connector.output())
    check_delivery(sent, driver.read(stream), Guarantee.ONCE)


def instance_frozen_in_each_step_of_a_commit_repeats_no_row(driver: Driver, stead: Stead) -> None:
    for step in ("staging", "manifests", "data"):
        take_over_during(step, driver, stead)


def take_over_during(step: str, driver: Driver, stead: Stead) -> None:
    """A request of a frozen instance reaches S3 only after another instance has committed more rows."""
    stream = numbered_stream(f"frozen-{step}")
    stead.deploy_topic(stream.name)
    part, sent = driver.create(Direction.SINK, stream), list(numbered(0, 20))
    has_staged, is_held, may_arrive, has_arrived = (threading.Event() for _ in range(4))

    def hold(method: str, path: str, forward: Callable[[], int]) -> int:
        if method == "PUT" and "/_staging/" in path:
            has_staged.set()
        if is_held.is_set() or not (has_staged.is_set() and method == "PUT" and f"{step}/0" in path):
            return forward()
        is_held.set()
        may_arrive.wait(TIMEOUT_S)
        status = forward()
        has_arrived.set()
        return status

    with (
        intercepted(driver, hold) as variables,
        stead.connector(Direction.SINK, stream, part, variables) as first,
        stead.connector(Direction.SINK, stream, part, driver.variables()) as second,
    ):
        stead.publish(stream, sent[:10])
        first.start()
        first.wait_until(f"a request for {step} is held", is_held.is_set)
        first.freeze()
        stead.publish(stream, sent[10:])
        second.start()
        second.wait_until("the second instance commits", lambda: driver.count(stream) >= len(sent))
        may_arrive.set()
        second.wait_until("the held request arrives", has_arrived.is_set)
        first.thaw()
        first.wait_until("the first instance stands by", lambda: "another instance" in first.output())
        require(first.stop() == 0 and second.stop() == 0, first.output() + second.output())
    check_delivery(sent, driver.read(stream), Guarantee.ONCE)


def lost_permission_loses_no_row(driver: Driver, stead: Stead) -> None:
    stream = numbered_stream("denied")
    stead.deploy_topic(stream.name)
    part, sent = driver.create(Direction.SINK, stream), list(numbered(0, 10))
    stead.publish(stream, sent)

    def deny(method: str, path: str, forward: Callable[[], int]) -> int:
        return 403 if method == "PUT" and "/_staging/" in path else forward()

    with intercepted(driver, deny) as variables, stead.connector(Direction.SINK, stream, part, variables) as connector:
        connector.start()
        require(connector.wait() != 0 and "put and delete objects" in connector.output(), connector.output())
    with stead.connector(Direction.SINK, stream, part, driver.variables()) as connector:
        connector.start()
        connector.wait_until("the rows arrive", lambda: driver.count(stream) >= len(sent))
    check_delivery(sent, driver.read(stream), Guarantee.ONCE)


@contextlib.contextmanager
def intercepted(driver: Driver, interception: Interception) -> Iterator[dict[str, str]]:
    """The environment of a connector whose requests to S3 pass through a function."""
    endpoint = urlsplit(driver.variables()["AWS_ENDPOINT"]).netloc

    class Handler(http.server.BaseHTTPRequestHandler):
        def relay(self) -> None:
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            responses: list[tuple[int, list[tuple[str, str]], bytes]] = []

            def forward() -> int:
                with contextlib.closing(http.client.HTTPConnection(endpoint, timeout=60)) as connection:
                    connection.request(self.command, self.path, body, dict(self.headers))
                    response = connection.getresponse()
                    responses.append((response.status, response.getheaders(), response.read()))
                    return response.status

            status = interception(self.command, self.path, forward)
            if status == NO_RESPONSE:
                return
            is_unchanged = responses and responses[0][0] == status
            _, headers, content = responses[0] if is_unchanged else (status, [("ETag", '"0"')], b"")
            self.send_response_only(status)
            for name, value in headers:
                if name.lower() not in ("connection", "transfer-encoding"):
                    self.send_header(name, value)
            # The connector may have given up on the request.
            with contextlib.suppress(ConnectionError):
                self.end_headers()
                self.wfile.write(content)

        do_DELETE = do_GET = do_HEAD = do_POST = do_PUT = relay

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield {**driver.variables(), "AWS_ENDPOINT": f"http://127.0.0.1:{server.server_port}"}
        finally:
            server.shutdown()


S3_CHECKS = [
    check_names_a_wrong_password_and_a_missing_bucket,
    server_that_ignores_conditions_is_refused,
    failure_of_each_step_of_a_commit_repeats_no_row,
    instance_frozen_in_each_step_of_a_commit_repeats_no_row,
    lost_permission_loses_no_row,
]
