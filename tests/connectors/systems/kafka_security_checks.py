"""Tests of Kafka's TLS, logins and permissions, and of the errors that name a wrong setting."""

from connectors.driver import Direction
from connectors.stead import Stead
from connectors.systems.kafka_driver import KafkaDriver
from connectors.systems.kafka_flow import (
    NOT_FOUND,
    UNAUTHORIZED,
    UNREACHABLE,
    USAGE,
    Flow,
    require_check,
    require_exit,
)
from connectors.systems.kafka_server import PLAIN_PASSWORD, PLAIN_USER
from connectors.waiting import require

SCRAM_PASSWORD, WRONG_PASSWORD = "scram-secret", "wrong-secret"


def errors_name_the_cause(kafka: KafkaDriver, stead: Stead) -> None:
    for direction in Direction:
        flow = Flow(kafka, stead, direction, f"missing{direction.value}")
        kafka.call("delete", topic=flow.name)
        require_check(flow.connector(), NOT_FOUND, f"topic {flow.name} does not exist")
    require_check(flow.connector(properties={"acks": 1}), USAGE, "can't set acks")
    # The server has this listener only when it is secured.
    require_check(flow.connector(listener="LOGIN"), UNREACHABLE, "Connection refused")


def tls_logins_and_documented_permissions_work(kafka: KafkaDriver, stead: Stead) -> None:
    kafka.kill()
    kafka.broker.secure()
    kafka.start()
    source = Flow(kafka, stead, Direction.SOURCE, "securein")
    sink = Flow(kafka, stead, Direction.SINK, "secureout")
    check_certificates(source)
    check_passwords(source)
    source_permissions = [("topic", source.name, "read"), ("group", source.kafka_name, "read")]
    check_permissions(source, "SCRAM-SHA-256", source_permissions)
    sink_permissions = [
        ("topic", sink.name, "describe_configs"),
        # `write` includes this permission.
        ("topic", sink.name, "describe"),
        *(("topic", f"{sink.kafka_name}-cursor", each) for each in ("create", "read", "write", "describe_configs")),
        ("transactional_id", sink.kafka_name, "write"),
        ("group", sink.kafka_name, "describe"),
        ("topic", sink.name, "write"),
    ]
    check_permissions(sink, "SCRAM-SHA-512", sink_permissions)


def check_certificates(flow: Flow) -> None:
    files = flow.kafka.directory
    trust, client = f'ca-file = "{files}/ca.crt"', f'cert-file = "{files}/client.crt", key-file = "{files}/client.key"'

    def check(tls: str, status: int, pattern: str, roots: str = "") -> None:
        variables = {"SSL_CERT_FILE": roots, "SSL_CERT_DIR": ""}
        require_check(flow.connector(f"tls = {{ {tls} }}", listener="MUTUAL", variables=variables), status, pattern)

    check(f"{trust}, {client}", 0, "3 partitions")
    check(client, 0, "3 partitions", roots=f"{files}/ca.crt")
    check(client, UNAUTHORIZED, "certificate verify failed")
    check(trust, UNAUTHORIZED, "bad certificate|certificate required")
    check('ca-file = "absent.crt"', USAGE, "absent.crt")


def check_passwords(flow: Flow) -> None:
    require_check(flow.connector(login(flow, "PLAIN", PLAIN_USER, PLAIN_PASSWORD), listener="LOGIN"), 0, "3 partitions")
    for mechanism in ("PLAIN", "SCRAM-SHA-512"):
        connector = flow.connector(login(flow, mechanism, PLAIN_USER, WRONG_PASSWORD), listener="LOGIN")
        output = require_check(connector, UNAUTHORIZED, "Invalid username or password|invalid credentials")
        require(WRONG_PASSWORD not in output, f"the password is in the output: {output}")


def check_permissions(flow: Flow, mechanism: str, permissions: list[tuple[str, str, str]]) -> None:
    """Without the last permission, the connector must exit instead of retrying."""
    flow.kafka.call("add_user", mechanism=mechanism, user=flow.name, password=SCRAM_PASSWORD)
    flow.send(10)
    connector = flow.connector(login(flow, mechanism, flow.name, SCRAM_PASSWORD), listener="LOGIN")
    require_check(connector, UNAUTHORIZED, "Topic authorization failed")

    def allow(kind: str, name: str, permission: str) -> None:
        flow.kafka.call("allow", user=flow.name, type=kind, name=name, permission=permission)

    for each in permissions[:-1]:
        allow(*each)
    require_exit(connector, UNAUTHORIZED, "(?i)authorization failed")
    allow(*permissions[-1])
    flow.deliver(connector)


def login(flow: Flow, mechanism: str, user: str, password: str) -> str:
    sasl = f'sasl = {{ mechanism = "{mechanism}", username = "{user}", password = "{password}" }}'
    return f'tls.ca-file = "{flow.kafka.directory}/ca.crt"\n{sasl}'


CHECKS = [errors_name_the_cause, tls_logins_and_documented_permissions_work]
