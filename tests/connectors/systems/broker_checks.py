"""What the checks of NATS and MQTT share."""

import json
from collections.abc import Mapping
from pathlib import Path

from connectors.connector import Connector
from connectors.process import run
from connectors.records import Record
from connectors.stead import Stead
from connectors.waiting import require

PASSWORD = "sesame-0451"
# Ids that would be wildcards, further levels, or headers, each with its form in a subject and in a topic.
AWKWARD_IDS = {
    "a.b/c": ("a%2Eb%2Fc", "a.b%2Fc"),
    "*": ("%2A", "%2A"),
    ">": ("%3E", "%3E"),
    "+": ("%2B", "%2B"),
    "#": ("%23", "%23"),
    "Zoë 100%": ("Zoë%20100%25", "Zoë%20100%25"),
    "Nats-Msg-Id": ("Nats-Msg-Id", "Nats-Msg-Id"),
}


def encode(record: Record) -> bytes:
    return json.dumps(record, separators=(",", ":")).encode()


def table(header: str, keys: Mapping[str, object]) -> str:
    """A table of TOML."""
    return f"[{header}]\n" + "".join(f"{key} = {toml_value(value)}\n" for key, value in keys.items())


def toml_value(value: object) -> str:
    if isinstance(value, dict):
        return "{ " + ", ".join(f"{key} = {toml_value(item)}" for key, item in value.items()) + " }"
    return json.dumps(value, default=str)


def create_certificates(directory: Path) -> None:
    """Writes `NAME.pem` and `NAME.key` for `ca` and `other-ca`, and for `server` and `client`, which `ca` signs."""
    signed = ["-CA", str(directory / "ca.pem"), "-CAkey", str(directory / "ca.key")]
    signed += ["-addext", "basicConstraints=CA:false", "-addext", "subjectAltName=IP:127.0.0.1"]
    for name, options in {"ca": [], "other-ca": [], "server": signed, "client": signed}.items():
        files = ["-keyout", str(directory / f"{name}.key"), "-out", str(directory / f"{name}.pem")]
        key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
        run(["openssl", "req", "-x509", *key, "-subj", f"/CN={name}", *files, *options])


def client_tls(directory: Path, authority: str = "ca") -> dict[str, Path]:
    return {
        "ca-file": directory / f"{authority}.pem",
        "cert-file": directory / "client.pem",
        "key-file": directory / "client.key",
    }


def with_dead_letters(stead: Stead, connector: Connector, topic: str) -> Connector:
    """Deploys the topic, and makes it the dead-letter topic of a connector that isn't started yet."""
    stead.deploy_topic(topic)
    connector.file.write_text(f'dead-letter-topic = "{topic}"\n{connector.file.read_text()}')
    return connector


def require_check(connector: Connector, succeeds: bool, text: str, secret: str = PASSWORD) -> None:
    """`--check` must succeed or fail, with this text and without the secret."""
    status, output = connector.check()
    is_expected = (status == 0) == succeeds and text in output and secret not in output
    require(is_expected, f"expected {text!r} from --check of {connector.file.name}; got {status}:\n{output}")


def require_exit(connector: Connector, text: str) -> None:
    """A started connector must end with an error that has this text."""
    status = connector.wait()
    require(status != 0 and text in connector.output(), f"expected {text!r}; got {status}:\n{connector.output()}")


def wait_for_log(connector: Connector, text: str) -> None:
    connector.wait_until(f"the log of {connector.file.stem} has {text!r}", lambda: text in connector.output())
