"""A request for each HTTP route. The steps keep the statuses, the names of JSON fields, and their types."""

import re

import scenario
from nodes import ANY

NO_NODE = "0" * 31 + "1"


def metrics(text):
    """Each metric with its type, and with the name of its first label."""
    found = re.findall(r"^# TYPE .*$|^\w+\{\w+=", text, re.MULTILINE)
    return list(dict.fromkeys(found))


def record(node):
    """Runs on a single node with the scenario's data."""
    steps = []

    def add(request, body=None, headers=None, **options):
        steps.append(node.step(request, body, headers, **{"exact": ["code"]} | options))
        return steps[-1]

    def any_text(_):
        return []

    for server in ["monitoring", "admin"]:
        for path in ["/healthz", "/readyz", "/readyz?replicated"]:
            add(f"{server} GET {path}", lines=any_text)

    add("ingress POST /entities/ledger/r/record", {"serial": "a"}, scenario.key("r") | {"stead-deadline-ms": "9000"})
    add("ingress POST /entities/ledger/r/record-new", {"serial": "a"}, status=409)
    add("ingress POST /entities/ledger/r/record", {"serial": "b"}, scenario.key("r"), status=422)
    add("ingress POST /entities/ledger/r/record", {"serial": 1}, status=400)
    add("ingress POST /entities/ledger/r/fetched", {}, status=404, varying=["known"])
    add("ingress GET /entities/ledger/r/record", status=405)
    add("ingress GET /entities/ledger/r/totals")
    add("ingress HEAD /entities/ledger/r/totals")
    add("ingress OPTIONS /entities/ledger/r/totals", echo=["allow"])
    add("ingress GET /ledgers/r")
    add("ingress PUT /ledgers/r/c")
    deferred = scenario.key("d") | {"prefer": "respond-async"}
    add("ingress POST /entities/short/r/record", {"serial": "d"}, deferred, echo=["location"])
    add("ingress GET /requests/ledger/2/deferred")
    wanted = {"count": 1, "wait-ms": 20_000}
    receive = add("ingress POST /consumer-groups/mail/senders/receive", wanted, exact=["ack-id"])
    ack_id = receive["json"][0]["ack-id"]
    add("ingress POST /consumer-groups/mail/senders/acknowledge", {"accepted": [ack_id], "rejected": {}}, exact=None)
    add("ingress POST /topics/mail", {})
    add("ingress POST /topics/mail/bob", {})
    add("ingress GET /openapi", lines=any_text)
    operations = ["/entities/ledger/{id}/record", "/entities/ledger/{id}/totals"]
    for path in ["/openapi.json", "/openapi/ledger.json"]:
        add(f"ingress GET {path}", lines=lambda text: [each for each in operations if text.index(each)])
    tools = {"jsonrpc": "2.0", "id": 1, "method": "tools/list"}
    add("ingress POST /mcp", tools, {"accept": "application/json, text/event-stream"}, exact=["name"])
    steps.append(node.stream("ingress GET /events/ledger?partitions=0-0", 1))
    scenario.wait_until("the view has the events", lambda: b'"c"' in node.send("ingress GET /views/counts/all")[2])
    add("ingress GET /views/counts/all", exact=None)
    steps.append(node.stream("ingress GET /views/counts/all", 1))

    add("admin GET /status", varying=["problems"])
    add("admin GET /openapi.json", lines=any_text)
    add("admin GET /cluster")
    add("admin GET /cluster/counters")
    add("admin PUT /cluster", status=409)
    add(f"admin PUT /cluster/nodes/{NO_NODE}/drain", {"force": False}, status=409)
    add(f"admin DELETE /cluster/nodes/{NO_NODE}/drain", status=409)
    add("admin POST /cluster/recover", {"lost-nodes": [NO_NODE], "accept-data-loss": False}, status=409)
    add("admin PUT /chaos/blocked-nodes", {"nodes": []}, status=409)
    add("admin POST /backup", "", status=400)
    topic = add("admin POST /components", "stead:topic", exact=["component"])["json"]["component"]
    add("admin PUT /types/news", {"component": topic, "manifest": {"type": "news"}})
    add("admin GET /types/news")
    add("admin GET /types/news/versions")
    add("admin DELETE /types/news")
    add("admin GET /types")["json"]["types"] = ANY
    add("admin POST /types/probe/rollback", {"version": 2}, varying=["description"])
    add("admin GET /types/ledger/entities?after=1&limit=1")
    add("admin GET /entities/ledger/r")
    add("admin GET /entities/ledger/r/events?from=1&limit=1")
    add("admin POST /entities/ledger/r/snapshot")
    add("admin GET /entities/ledger/r/snapshot")
    add("admin GET /partitions/0/events?types=ledger&after=0-0-0&limit=1")
    add("admin GET /traces/timer")
    add("admin GET /entities/ledger/1/timers")
    add("admin DELETE /entities/ledger/1/timers/later")
    letter = next(letter for letter in scenario.dead_letters(node) if letter["from"] == "sender/a")
    add("admin GET /dead-letters")["json"]["dead-letters"] = ANY
    add(f"admin DELETE /entities/sender/a/dead-letters/{letter['id']}")
    add(f"admin POST /entities/sender/a/dead-letters/{letter['id']}/retry", status=404)
    add("admin GET /subscriptions")
    add("admin POST /subscriptions/mirror/all/retry")
    for change in ["resume", "pause", "skip", "reset?to=2020-01-01T00:00:00Z"]:
        add(f"admin POST /subscriptions/audit/all/{change}")
    add("admin GET /views")
    add("admin POST /views/counts/query", {"sql": "select :one as one", "parameters": {"one": 1}})
    for server in ["monitoring", "admin"]:
        add(f"{server} GET /metrics", lines=metrics)
    add("admin PUT /views/other", scenario.VIEW)
    add("admin DELETE /views/other")
    check_complete(node, steps)
    return steps


def check_complete(node, steps):
    """The admin API lists its routes in the answer to an unknown path."""
    known = node.step("admin GET /unknown", status=404)["json"]["known"]
    for route in known:
        methods, path = route.split(" /", 1)
        for method in methods.split(", "):
            expression = f"admin {method} /" + re.sub(r"\{.*?\}", "[^/]+", path) + r"(\?.*)?"
            assert any(re.fullmatch(expression, step["request"]) for step in steps), f"no request for {route}"
