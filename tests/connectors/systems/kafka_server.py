"""A Kafka server of one process, and Kafka's Java clients."""

import json
import subprocess
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from connectors.process import ROOT, Process, free_port, is_listening, run
from connectors.waiting import Failure

INSTALLATION = ROOT / "target" / "kafka"
JAVA = ["java", "-classpath", f"{INSTALLATION}/libs/*:{INSTALLATION}/classes", "-XX:-UsePerfData"]
# Without the optimizing compiler, a JVM starts with half the processor time.
SMALL_JAVA = [*JAVA, "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xms128m"]
QUIET = "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn"
PLAIN_USER, PLAIN_PASSWORD = "plain", "plain-secret"

SETTINGS = {
    "process.roles": "broker,controller",
    "node.id": 1,
    "controller.listener.names": "CONTROLLER",
    "inter.broker.listener.name": "OPEN",
    "listener.security.protocol.map": "CONTROLLER:PLAINTEXT,OPEN:PLAINTEXT,MUTUAL:SSL,LOGIN:SASL_SSL",
    "offsets.topic.replication.factor": 1,
    "offsets.topic.num.partitions": 1,
    "transaction.state.log.replication.factor": 1,
    "transaction.state.log.min.isr": 1,
    "transaction.state.log.num.partitions": 1,
    "share.coordinator.state.topic.replication.factor": 1,
    "share.coordinator.state.topic.num.partitions": 1,
    "group.initial.rebalance.delay.ms": 0,
    "group.min.session.timeout.ms": 1000,
    "controller.quorum.election.timeout.ms": 200,
    # A restarted broker registers when its earlier session has expired.
    "broker.heartbeat.interval.ms": 250,
    "broker.session.timeout.ms": 4000,
    "num.network.threads": 1,
    "num.io.threads": 2,
    "background.threads": 2,
    "log.cleaner.dedupe.buffer.size": 4 << 20,
    "log.cleaner.backoff.ms": 200,
    "log.index.size.max.bytes": 1 << 20,
}


class Server(Process):
    """Takes anyone at `address`. A secured server also has listeners for client certificates and for logins."""

    def __init__(self, directory: Path) -> None:
        self.directory, self.file = directory, directory / "server.properties"
        self.ports = {name: free_port() for name in ("CONTROLLER", "OPEN", "MUTUAL", "LOGIN")}
        self.address = self.address_of("OPEN")
        self.is_secured = False
        # Further settings for the next start.
        self.overrides: dict[str, object] = {}
        super().__init__([*SMALL_JAVA, "-Xmx512m", QUIET, "kafka.Kafka", self.file], directory / "kafka.log")

    def address_of(self, listener: str) -> str:
        return f"127.0.0.1:{self.ports[listener]}"

    def start(self) -> None:
        self.file.write_text("".join(f"{name}={value}\n" for name, value in self.settings().items()))
        if not (self.directory / "data").exists():
            cluster = ["--cluster-id", "c3RlYWQtY29ubmVjdG9ycw"]
            run([*SMALL_JAVA, QUIET, "kafka.tools.StorageTool", "format", *cluster, "--config", self.file])
        super().start()
        self.wait_until("Kafka listens", lambda: all(is_listening(self.ports[name]) for name in self.listeners()))

    def listeners(self) -> list[str]:
        return list(self.ports) if self.is_secured else ["CONTROLLER", "OPEN"]

    def settings(self) -> Mapping[str, object]:
        own = {
            "listeners": ",".join(f"{name}://{self.address_of(name)}" for name in self.listeners()),
            "controller.quorum.voters": f"1@{self.address_of('CONTROLLER')}",
            "log.dirs": self.directory / "data",
        }
        return SETTINGS | own | (self.security() if self.is_secured else {}) | self.overrides

    def security(self) -> dict[str, object]:
        modules = "org.apache.kafka.common.security"
        scram = f"{modules}.scram.ScramLoginModule required;"
        plain = f'{modules}.plain.PlainLoginModule required user_{PLAIN_USER}="{PLAIN_PASSWORD}";'
        return {
            "ssl.keystore.type": "PEM",
            "ssl.keystore.location": self.directory / "server.pem",
            "ssl.truststore.type": "PEM",
            "ssl.truststore.location": self.directory / "ca.crt",
            "listener.name.mutual.ssl.client.auth": "required",
            "listener.name.login.sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512",
            "listener.name.login.plain.sasl.jaas.config": plain,
            "listener.name.login.scram-sha-256.sasl.jaas.config": scram,
            "listener.name.login.scram-sha-512.sasl.jaas.config": scram,
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users": f"User:ANONYMOUS;User:CN=client;User:{PLAIN_USER}",
        }

    def secure(self) -> None:
        """Makes the certificates `ca`, `server` and `client`. Takes effect at the next start."""
        self.certify("ca")
        signed = ["-CA", f"{self.directory}/ca.crt", "-CAkey", f"{self.directory}/ca.key"]
        signed += ["-addext", "basicConstraints=CA:FALSE"]
        self.certify("server", *signed, "-addext", "subjectAltName=IP:127.0.0.1")
        self.certify("client", *signed)
        parts = [(self.directory / name).read_text() for name in ("server.key", "server.crt")]
        (self.directory / "server.pem").write_text("".join(parts))
        self.is_secured = True

    def certify(self, name: str, *options: str) -> None:
        key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-noenc"]
        files = ["-keyout", f"{self.directory}/{name}.key", "-out", f"{self.directory}/{name}.crt"]
        run(["openssl", "req", "-x509", "-subj", f"/CN={name}", *key, *files, *options])


class JavaClient:
    """The process of kafka_server/Client.java."""

    def __init__(self, server: Server) -> None:
        with open(server.directory / "client.log", "ab") as log:
            command = [*SMALL_JAVA, "-Xmx1g", QUIET, "Client", server.address]
            self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log)

    def call(self, operation: str, **arguments: object) -> Any:
        assert self.process.stdin and self.process.stdout
        self.process.stdin.write(json.dumps({"operation": operation, **arguments}).encode() + b"\n")
        self.process.stdin.flush()
        response = json.loads(self.process.stdout.readline() or '{"error": "it has exited"}')
        if "error" in response:
            raise Failure(f"Kafka's client has failed at {operation}: {response['error']}")
        return response["result"]

    def kill(self) -> None:
        self.process.kill()
        self.process.communicate()
