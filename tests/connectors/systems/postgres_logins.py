"""Checks of the PostgreSQL connector's logins, privileges and TLS."""

import shutil
from pathlib import Path

from connectors.connector import Connector
from connectors.driver import Direction
from connectors.records import numbered
from connectors.stead import Stead
from connectors.systems.broker_checks import PASSWORD, client_tls, create_certificates, require_check, table
from connectors.systems.postgres_server import SYSTEM_USER, PostgresServer
from connectors.systems.postgres_source_checks import new_table, require_once, source, start_streaming

ACCEPTED = "accepts the login"
RULES = """
hostssl all certified 127.0.0.1/32 cert map=certificates
hostssl all hashed 127.0.0.1/32 md5
hostssl all plain 127.0.0.1/32 password
host all certified,hashed,plain 127.0.0.1/32 reject
host all all 127.0.0.1/32 scram-sha-256
"""


def demand_tls(server: PostgresServer, certificates: Path) -> None:
    for name, file in {"server.crt": "server.pem", "server.key": "server.key", "ca.crt": "ca.pem"}.items():
        shutil.copy(certificates / file, server.data / name)
        if SYSTEM_USER:
            shutil.chown(server.data / name, SYSTEM_USER)
    (server.data / "pg_hba.conf").write_text(RULES)
    (server.data / "pg_ident.conf").write_text("certificates client certified\n")
    server.administer("alter system set ssl = on", "alter system set ssl_ca_file = 'ca.crt'", "checkpoint")
    server.kill()
    server.start()


def logins_and_tls(server: PostgresServer, stead: Stead) -> None:
    """`--check` of a source logs in twice: for SQL, and for replication."""
    stream, directory = new_table(server, stead, "guarded"), server.log.parent
    create_certificates(directory)
    tls = {"ca-file": directory / "ca.pem"}

    def connector(url: str, **keys: object) -> Connector:
        part = table("from.postgres", {"url": url, "table": stream.name} | keys)
        return stead.connector(Direction.SOURCE, stream, part)

    require_check(connector(server.url(), password=PASSWORD, tls=tls), False, "does not support TLS")
    roles = [f"create role {name} login replication in role stead" for name in ("certified", "hashed", "plain")]
    passwords = [f"alter role {name} password '{PASSWORD}'" for name in ("hashed", "plain")]
    server.administer(*roles, "set password_encryption = md5", *passwords)
    demand_tls(server, directory)
    for user in ("stead", "hashed", "plain"):
        require_check(connector(server.url(user), password=PASSWORD, tls=tls), True, ACCEPTED)
    require_check(connector(server.url(f"stead:{PASSWORD}")), True, ACCEPTED)
    require_check(connector(server.url(f"stead:{PASSWORD}x")), False, "password authentication failed")
    require_check(connector(server.url(f"stead:{PASSWORD}") + "?nonsense=1"), False, "`url` must have the form")
    require_check(connector(server.url()), False, "asks for a password")
    require_check(connector(server.url(), pasword=PASSWORD), False, "unknown field `pasword`")
    require_check(connector(server.url("plain"), password=PASSWORD), False, "pg_hba.conf rejects")
    require_check(connector(server.url("certified"), tls=client_tls(directory, "other-ca")), False, "UnknownIssuer")
    other_name = server.url("certified").replace("127.0.0.1", "localhost")
    require_check(connector(other_name, tls=client_tls(directory)), False, "not valid for name")
    with connector(server.url("certified"), tls=client_tls(directory)) as certified:
        sent = list(numbered(0, 400))
        server.copy(stream, sent[:200])
        start_streaming(server, certified, stream)
        server.copy(stream, sent[200:])
        require_once(stead, certified, stream, sent)


def least_privileges_suffice(server: PostgresServer, stead: Stead) -> None:
    """The role has what the guide lists, and a publication filters rows and columns."""
    stream = new_table(server, stead, "granted")
    server.administer(
        f"create role reader login password '{PASSWORD}'",
        "grant select (serial, key) on granted to reader",
    )
    keys: dict[str, object] = {"url": server.url("reader"), "state-schema": "reader", "publication": "even"}
    steps = {
        'alter role "reader" replication': "alter role reader replication",
        'create schema "reader"': "create schema reader authorization reader",
        'create publication "even"': "create publication even for table granted (serial, key) where (serial % 2 = 0)",
    }
    with source(server, stead, stream, keys) as connector:
        for message, remedy in steps.items():
            require_check(connector, False, message)
            server.administer(remedy)
        sent = list(numbered(0, 9))
        server.copy(stream, sent[:4])
        start_streaming(server, connector, stream)
        server.copy(stream, sent[4:])
        require_once(stead, connector, stream, [{"serial": row["serial"], "key": row["key"]} for row in sent[::2]])


CHECKS = [least_privileges_suffice, logins_and_tls]
