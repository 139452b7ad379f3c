"""What a released program stores, and the requests that show all of it."""

import time

from nodes import ANY, wait_until

PARTITIONS = 4
MINUTE_MS = 60_000
# Escapes, and characters of two to four bytes.
ODD_TEXT = 'é "€"\\\n\U0001f30d'
ODD_ENTITY = "ledger/a%2Fb%20%C3%A9"
ROUTES = [
    {"method": "GET", "path": "/ledgers/{id}", "query": "totals"},
    {"method": "PUT", "path": "/ledgers/{id}/{serial}", "command": "record"},
]
# Types of the component `recorder`.
MANIFESTS = [
    {
        "type": "ledger",
        "snapshot": {"every-events": 5},
        "public-events": ["recorded"],
        "mcp": True,
        "route": ROUTES,
        "internal-commands": ["fetched"],
        # It is paused before the first event, so nothing is ever sent.
        "webhooks": {"archive": {"url": "https://archive.invalid/", "events": ["recorded"]}},
    },
    {"type": "mirror", "subscriptions": {"all": {"type": "ledger", "events": {"recorded": "record-new"}}}},
    {"type": "audit", "subscriptions": {"all": {"type": "ledger", "events": {"recorded": "record"}}}},
    {"type": "short", "isolation": "entity", "retention": {"events-behind-snapshot": 2}},
    {"type": "alarm"},
    {"type": "sender"},
    {"type": "recorder"},
    {"type": "retired"},
]
TOPIC = {"type": "mail", "consumer-groups": {"senders": {"events": ["published"], "ack-timeout-ms": 600_000}}}
VIEW = """
create table counts (ledger text primary key, events integer not null, last text not null);
-- on: ledger/recorded
insert into counts values (@id, 1, :serial) on conflict do update set events = events + 1, last = excluded.last;
-- query: all()
select * from counts order by ledger;
"""
TYPES = ["ledger", "mirror", "audit", "short", "probe", "mail"]
# What depends on when, and on which node, a request runs.
OF_ACTIVATION = ["active", "queued-requests", "last-replay-events", "last-replay-us", "instance-memory-bytes"]
OF_NEW_EVENTS = ["recorded-at", "request-id", "trace-id"]


def key(name):
    return {"idempotency-key": name}


def upload(node, component):
    return node.ok("admin POST /components", component)["component"]


def deploy(node, component, manifest):
    node.ok(f"admin PUT /types/{manifest['type']}", {"component": component, "manifest": manifest})


def call(node, path, headers=None, **argument):
    return node.ok(f"ingress POST /entities/{path}", argument, headers)


def count(node, entity):
    return node.ok(f"ingress GET /entities/{entity}/totals")["count"]


def dead_letters(node):
    return node.ok("admin GET /dead-letters")["dead-letters"]


def write_first_part(node, components):
    """Writes what is in the stores after a restart."""
    recorder = upload(node, (components / "recorder-rust.wasm").read_bytes())
    for manifest in MANIFESTS:
        deploy(node, recorder, manifest)
    node.ok("admin POST /subscriptions/ledger/archive/pause")
    deploy(node, upload(node, b"stead:topic"), TOPIC)
    node.ok("admin PUT /views/counts", VIEW.replace("order by ledger", "order by events"))
    node.ok("admin PUT /views/dropped", VIEW)
    for index in range(8):
        for serial in range(index + 1):
            call(node, f"ledger/{index}/record", key(f"first-{index}-{serial}"), serial=f"{index}.{serial}")
    call(node, f"{ODD_ENTITY}/record", serial=ODD_TEXT)
    call(node, "ledger/large/record", serial="0123456789" * 2_000)
    call(node, "retired/a/record", serial="kept while undeployed")
    call(node, "alarm/a/record-later", serial="soon", after_ms=30 * MINUTE_MS)
    call(node, "ledger/1/record-later", key("timer"), serial="later", after_ms=10**12)
    call(node, "ledger/1/record-later", serial="cancelled", after_ms=10**12)
    for name, purge in [("kept", False), ("purged", True)]:
        call(node, f"short/{name}/record-many", serial=name, times=3)
        call(node, f"short/{name}/close", purge=purge)
    for number in range(3):
        node.ok("ingress POST /topics/mail/ann", {"number": number}, key(f"mail-{number}"))
    for language in ["c", "cpp"]:
        deploy(node, upload(node, (components / f"probe-{language}.wasm").read_bytes()), {"type": "probe"})
        call(node, "probe/1/add", amount=2, times=2)
        call(node, "probe/1/note", text=language)
    node.ok("admin POST /entities/probe/1/snapshot")
    wait_until("the subscription has read all", lambda: all(count(node, f"audit/{i}") == i + 1 for i in range(8)))


def write_second_part(node):
    """Writes what only the log has after a kill, and what a backup copies incrementally."""
    node.ok("admin POST /subscriptions/audit/all/pause")
    # Dead letters: a publication to a missing topic, and a rejected event with others parked behind it.
    call(node, "sender/a/publish", key("undeliverable"), serial="lost")
    call(node, "ledger/0/record-many", serial="twice", times=2)
    call(node, "ledger/0/record", serial="parked")
    for index in range(1, 8):
        call(node, f"ledger/{index}/record", key(f"second-{index}"), serial=f"{index}.last")
    call(node, "ledger/2/record", key("deferred") | {"prefer": "respond-async"}, serial="deferred")
    call(node, "short/chain/trigger-record-sender", key("chain"), to="short/other")
    call(node, "ledger/1/record-regularly", serial="leap-day", cron="0 0 29 2 *")
    node.ok("admin DELETE /entities/ledger/1/timers/cancelled")
    call(node, "short/long/record-many", serial="many", times=20)
    node.ok("admin POST /entities/short/long/snapshot")
    call(node, "short/kept/record", serial="after its deletion")
    call(node, "short/gone/record", serial="deleted")
    call(node, "short/gone/close", purge=True)
    node.ok("admin POST /types/probe/rollback", {"version": 1})
    call(node, "probe/1/add", amount=1)
    node.ok("admin DELETE /types/retired")
    node.ok("admin PUT /views/counts", VIEW)
    node.ok("admin DELETE /views/dropped")
    [received] = node.ok("ingress POST /consumer-groups/mail/senders/receive", {"count": 1})
    acknowledged = node.ok("ingress POST /consumer-groups/mail/senders/acknowledge", {"accepted": [received["ack-id"]]})
    assert acknowledged == {"acknowledged": 1}
    wait_until("there are two dead letters", lambda: len(dead_letters(node)) == 2)


def leave_message_pending(node):
    """Lets a message fail seven times. Its last attempt is due five seconds later: stop the nodes before that."""
    node.ok("admin DELETE /types/recorder")
    call(node, "sender/b/forward", key("pending"), serial="pending")
    time.sleep(7.5)
    node.ok("admin POST /types/recorder/rollback", {"version": 1})


def delivered_at_s(node):
    """When the pending message has arrived."""
    [event] = node.ok("admin GET /entities/recorder/copy-of-b/events")["events"]
    return event["recorded-at"] / 1000


def read_stored(node):
    """Everything that stays as it is when the data is opened."""
    steps = [node.step("admin GET /types")]
    for name in TYPES:
        steps += [node.step(f"admin GET /types/{name}{path}") for path in ["/versions", "/entities"]]
    recorders = [f"{name}/{index}" for name in ["ledger", "mirror", "audit"] for index in range(8)]
    recorders += [ODD_ENTITY, "ledger/large"]
    recorders += [f"short/{name}" for name in ["kept", "purged", "gone", "long", "chain", "other"]]
    steps += [node.step(f"ingress GET /entities/{entity}/totals") for entity in recorders]
    steps += [node.step("ingress GET /entities/probe/1/state"), node.step("ingress GET /ledgers/3")]
    for entity in [*recorders, "probe/1", "mail/ann"]:
        steps.append(node.step(f"admin GET /entities/{entity}/events"))
        steps.append(node.step(f"admin GET /entities/{entity}", varying=OF_ACTIVATION))
    steps += [node.step(f"admin GET /entities/{entity}/snapshot") for entity in ["ledger/7", "short/long", "probe/1"]]
    steps.append(node.step("ingress GET /entities/retired/a/totals", status=404, exact=["code"]))
    steps.append(node.step("admin GET /entities/ledger/1/timers"))
    for partition in range(PARTITIONS):
        feed = f"admin GET /partitions/{partition}/events?types={','.join(TYPES)}&limit=1000"
        steps.append(node.step(feed))
        # The end of a feed moves with each entry, and only the leader knows it. The positions of events stay.
        steps[-1]["json"] |= {"position": ANY, "is-last": "<boolean>"}
        if public := sum(event["entity"].startswith("ledger/") for event in steps[-1]["json"]["events"]):
            steps.append(node.stream(f"ingress GET /events/ledger?partitions={partition}-{partition}", public))
    steps += [node.step(f"admin GET /traces/{request}") for request in ["chain", "undeliverable", "timer"]]
    steps.append(node.step("ingress GET /requests/ledger/2/deferred"))
    steps += [node.step("admin GET /subscriptions"), node.step("admin GET /dead-letters")]
    steps.append(node.step("ingress GET /views/counts/all"))
    steps.append(node.step("admin GET /views"))
    # Repeated commands get their stored replies.
    echo = ["stead-replayed", "stead-sequence", "stead-request-id"]
    for name, serial in [("first-7-2", "7.2"), ("second-7", "7.last")]:
        steps.append(node.step("ingress POST /entities/ledger/7/record", {"serial": serial}, key(name), echo=echo))
    return steps


def continue_work(node):
    """Lets everything happen that waited in the stored data, and writes more."""
    steps, letters = [], dead_letters(node)
    [publication] = [letter for letter in letters if letter["from"] == "sender/a"]
    [rejected] = [letter for letter in letters if letter["subscription"]]

    # The components come from the data: nothing is uploaded.
    for name, like in [("retired", "ledger"), ("serials", "mail")]:
        body = {"component": node.ok(f"admin GET /types/{like}")["component"], "manifest": {"type": name}}
        steps.append(node.step(f"admin PUT /types/{name}", body, varying=["deployed-at"]))
    steps += [
        node.step(f"admin POST /entities/sender/a/dead-letters/{publication['id']}/retry"),
        node.step(f"admin DELETE /entities/{rejected['from']}/dead-letters/{rejected['id']}"),
        node.step("admin POST /subscriptions/audit/all/resume"),
        node.step("ingress POST /consumer-groups/mail/senders/receive", {"count": 10}),
        node.step("admin POST /types/probe/rollback", {"version": 2}),
        node.step("ingress POST /entities/probe/1/add", {"amount": 100}, key("new")),
    ]
    for entity in [*(f"ledger/{index}" for index in range(8)), "short/long", "short/gone", "retired/a"]:
        steps.append(node.step(f"ingress POST /entities/{entity}/record", {"serial": "new"}, key("new")))
    return steps


def read_written(node):
    """The results of `continue_work`."""
    for index in range(8):
        events = count(node, f"ledger/{index}")
        wait_until("the audit has all", lambda: count(node, f"audit/{index}") == events)  # noqa: B023
        wait_until("the mirror has all", lambda: count(node, f"mirror/{index}") == events - (index == 0))  # noqa: B023
    for entity in ["alarm/a", "recorder/copy-of-b"]:
        wait_until(f"{entity} has its event", lambda: count(node, entity) == 1)  # noqa: B023
    entities = [f"{name}/{index}" for name in ["ledger", "mirror", "audit"] for index in range(8)]
    entities += ["alarm/a", "recorder/copy-of-b", "short/long", "short/gone", "retired/a"]
    steps = [node.step(f"ingress GET /entities/{entity}/totals") for entity in entities]
    for entity in ["mirror/0", "audit/0", "serials/lost", "probe/1", "short/gone", "retired/a"]:
        steps.append(node.step(f"admin GET /entities/{entity}/events", varying=OF_NEW_EVENTS))
    requests = ["admin GET /dead-letters", "admin GET /entities/alarm/a/timers", "ingress GET /views/counts/all"]
    return steps + [node.step(request) for request in [*requests, "ingress GET /entities/probe/1/state"]]
