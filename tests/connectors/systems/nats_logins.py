"""Checks of the NATS connector's logins and of TLS, each against a server that demands them."""

import base64
import contextlib
import json
import os
import ssl
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import nkeys

from connectors.records import numbered_stream
from connectors.stead import Stead
from connectors.systems.broker_checks import PASSWORD, client_tls, create_certificates, require_check, require_exit
from connectors.systems.nats_checks import produce, require_in_stead, source
from connectors.systems.nats_server import NatsServer

STREAM = numbered_stream("guarded")
ACCEPTED, REFUSED = "has the stream guarded", "refuses the login"
UNLIMITED = {"subs": -1, "data": -1, "payload": -1}


class Key:
    """A new nkey."""

    def __init__(self, prefix: int) -> None:
        seed = nkeys.encode_seed(os.urandom(32), prefix)
        self.seed, self.pair = seed.decode(), nkeys.from_seed(seed)
        self.public: str = self.pair.public_key.decode()

    def issue(self, subject: "Key", kind: str, **claims: object) -> str:
        """A JWT."""
        body = {"iss": self.public, "sub": subject.public, "name": kind, "nats": {"type": kind, "version": 2, **claims}}
        header = {"typ": "JWT", "alg": "ed25519-nkey"}
        signed = b".".join(base64url(json.dumps(part).encode()) for part in (header, body))
        return (signed + b"." + base64url(self.pair.sign(signed))).decode()


def base64url(data: bytes) -> bytes:
    return base64.urlsafe_b64encode(data).rstrip(b"=")


@contextlib.contextmanager
def guarded(directory: Path, name: str, settings: str, **login: Any) -> Iterator[NatsServer]:
    server = NatsServer(directory, name, settings, **login)
    try:
        server.start()
        server.add_stream(STREAM.name)
        yield server
    finally:
        server.kill()


def logins_and_tls(plain: NatsServer, stead: Stead) -> None:
    stead.deploy_topic(STREAM.name)
    for check in (passwords_and_nkeys_over_tls, token, credentials_file):
        check(plain.log.parent, stead)
    # With `tls`, the connector must not fall back to plain text.
    require_check(source(plain, stead, STREAM, tls=client_tls(plain.log.parent)), False, "could not connect")


def passwords_and_nkeys_over_tls(directory: Path, stead: Stead) -> None:
    create_certificates(directory)
    key, tls = Key(nkeys.PREFIX_BYTE_USER), client_tls(directory)
    settings = f"""
        tls {{ cert_file: "server.pem", key_file: "server.key", ca_file: "ca.pem", verify: true, timeout: 30 }}
        authorization {{ timeout: 30, users: [
            {{ user: "ann", password: "{PASSWORD}" }}
            {{ user: "bob", password: "{PASSWORD}", permissions: {{ publish: {{ deny: "$JS.API.CONSUMER.>" }} }} }}
            {{ nkey: "{key.public}" }}
        ] }}
    """
    context = ssl.create_default_context(cafile=tls["ca-file"])
    context.load_cert_chain(tls["cert-file"], tls["key-file"])
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    with guarded(directory, "passwords", settings, tls=context, user="ann", password=PASSWORD) as server:
        with source(server, stead, STREAM, tls=tls, user="ann", password=PASSWORD) as connector:
            connector.start()
            require_in_stead(stead, connector, STREAM, produce(server, "guarded.a", 0, 10))
        with source(server, stead, STREAM, tls=tls, user="bob", password=PASSWORD) as connector:
            connector.start()
            require_exit(connector, "$JS.API.CONSUMER.CREATE")
        require_check(source(server, stead, STREAM, tls=tls, nkey=key.seed), True, ACCEPTED, key.seed)
        stranger = Key(nkeys.PREFIX_BYTE_USER).seed
        require_check(source(server, stead, STREAM, tls=tls, nkey=stranger), False, REFUSED, stranger)
        require_check(source(server, stead, STREAM, tls=tls, user="ann", password=PASSWORD + "x"), False, REFUSED)
        untrusted = client_tls(directory, "other-ca")
        require_check(source(server, stead, STREAM, tls=untrusted, nkey=key.seed), False, "UnknownIssuer")
        url = server.url.replace("//", f"//ann:{PASSWORD}@")
        require_check(source(server, stead, STREAM, url=url), False, "`url` must be")


def token(directory: Path, stead: Stead) -> None:
    (directory / "token").write_text(f"{PASSWORD}\n")
    settings = f'authorization {{ timeout: 30, token: "{PASSWORD}" }}'
    with guarded(directory, "tokens", settings, token=PASSWORD) as server:
        require_check(source(server, stead, STREAM, token={"file": directory / "token"}), True, ACCEPTED)
        require_check(source(server, stead, STREAM), False, REFUSED)


def credentials_file(directory: Path, stead: Stead) -> None:
    operator, user = Key(nkeys.PREFIX_BYTE_OPERATOR), Key(nkeys.PREFIX_BYTE_USER)
    system, account = Key(nkeys.PREFIX_BYTE_ACCOUNT), Key(nkeys.PREFIX_BYTE_ACCOUNT)
    limits = UNLIMITED | {"conn": -1, "disk_storage": -1, "streams": -1, "consumer": -1}
    (directory / "operator.jwt").write_text(operator.issue(operator, "operator"))
    settings = f"""
        operator: "{directory / "operator.jwt"}"
        system_account: "{system.public}"
        resolver: MEMORY
        resolver_preload: {{
            {system.public}: "{operator.issue(system, "account")}"
            {account.public}: "{operator.issue(account, "account", limits=limits)}"
        }}
    """
    file = directory / "user.creds"
    blocks = {"NATS USER JWT": account.issue(user, "user", **UNLIMITED), "USER NKEY SEED": user.seed}
    texts = [f"-----BEGIN {name}-----\n{text}\n------END {name}------\n" for name, text in blocks.items()]
    file.write_text("\n".join(texts))
    with guarded(directory, "operator", settings, user_credentials=str(file)) as server:
        require_check(source(server, stead, STREAM, credentials={"file": file}), True, ACCEPTED, user.seed)
        require_check(source(server, stead, STREAM, credentials=str(file)), False, "has no user JWT")
        require_check(source(server, stead, STREAM, nkey=user.seed), False, REFUSED, user.seed)


CHECKS = [logins_and_tls]
