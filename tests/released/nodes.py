"""Runs nodes of a released program, and turns their answers into the steps that the gate replays."""

import glob
import http.client
import json
import os
import socket
import subprocess
import time

TIMEOUT_S = 120
SECRET = "the secret of all nodes in the tests"
# Matches any value. `<number>` and the like match a value of their type, and null.
ANY = "<any>"
PLACEHOLDERS = {bool: "<boolean>", int: "<number>", float: "<number>", str: "<string>"}


def wait_until(what, condition):
    deadline = time.monotonic() + TIMEOUT_S
    while not (result := condition()):
        if time.monotonic() > deadline:
            raise TimeoutError(what)
        time.sleep(0.2)
    return result


def free_addresses(count):
    sockets = [socket.create_server(("127.0.0.1", 0)) for _ in range(count)]
    addresses = [f"127.0.0.1:{each.getsockname()[1]}" for each in sockets]
    for each in sockets:
        each.close()
    return addresses


def clock_at(time_s):
    """The environment of a process whose clock starts at this time."""
    return {
        "LD_PRELOAD": glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")[0],
        "FAKETIME": f"{round(time_s - time.time()):+}",
        "FAKETIME_DONT_FAKE_MONOTONIC": "1",
        "NO_FAKE_STAT": "1",
    }


def pattern(value, varying=(), exact=None):
    """Replaces the values of `varying` keys. With `exact`, keeps only the types of all values but those of its keys."""
    if isinstance(value, list):
        return [pattern(each, varying, exact) for each in value]
    if isinstance(value, dict):
        return {
            key: ANY if key in varying else pattern(each, varying, None if key in (exact or ()) else exact)
            for key, each in value.items()
        }
    return value if exact is None else PLACEHOLDERS.get(type(value), ANY)


class Node:
    def __init__(self, program, data, ingress, admin, environment, log):
        self.addresses = {"ingress": ingress, "admin": admin}
        self.addresses["monitoring"] = environment.get("STEAD_MONITORING_LISTEN")
        command = [program, "node", "--data", data, "--ingress-listen", ingress, "--admin-listen", admin]
        with open(log, "ab") as output:
            self.process = subprocess.Popen(command, env=os.environ | environment, stdout=output, stderr=output)

    def is_ready(self):
        assert self.process.poll() is None, "a node has exited"
        try:
            return self.send("admin GET /readyz")[0] == 200
        except OSError:
            return False

    def connect(self, request, body, headers):
        server, method, path = request.split(" ")
        connection = http.client.HTTPConnection(self.addresses[server], timeout=TIMEOUT_S)
        connection.request(method, path, body, headers or {})
        return connection.getresponse()

    def send(self, request, body=None, headers=None):
        """Sends `SERVER METHOD PATH`. Returns status, headers and body."""
        with self.connect(request, *encode(body, headers)) as response:
            return response.status, response.headers, response.read()

    def send_until_available(self, request, body, headers):
        """A node refuses requests while a leader moves. A command is repeated under the id of its first attempt."""
        for _ in range(TIMEOUT_S):
            answer = self.send(request, body, headers)
            if answer[0] not in (500, 503, 504):
                break
            if request_id := json.loads(answer[2]).get("request-id"):
                headers = (headers or {}) | {"idempotency-key": request_id}
            time.sleep(1)
        return answer

    def ok(self, request, body=None, headers=None):
        status, _, reply = self.send_until_available(request, body, headers)
        assert status < 300, f"{request}: {status} {reply!r}"
        return json.loads(reply or "null")

    def step(self, request, body=None, headers=None, *, status=None, varying=(), exact=None, lines=None, echo=()):
        """Sends a request, and returns it with the pattern of its answer.

        Without `status`, it must succeed. `lines` selects the texts that the answer must contain.
        `echo` names headers whose values count.
        """
        found, response_headers, reply = self.send_until_available(request, body, headers)
        assert found == status if status else found < 300, f"{request}: {found} {reply!r}"
        body, headers = encode(body, headers)
        step = {"request": request, "headers": headers, "body": body, "status": found}
        names = [name.lower() for name in response_headers if name.lower().startswith("stead-")]
        # Only a node that doesn't lead the entity's partition names the leader.
        step["response-headers"] = {name: ANY for name in names if name != "stead-leader"}
        for name in ("content-type", *echo):
            if name in response_headers:
                step["response-headers"][name] = response_headers[name]
        if lines:
            step["contains"] = lines(reply.decode(errors="replace"))
        elif reply:
            step["json"] = pattern(json.loads(reply), varying, exact)
        return {key: value for key, value in step.items() if value not in (None, {})}

    def stream(self, request, events):
        """Follows server-sent events, and returns the request with the data of the first events."""
        headers = {"accept": "text/event-stream"}
        data, deadline = [], time.monotonic() + TIMEOUT_S
        with self.connect(request, None, headers) as response:
            assert response.status == 200, f"{request}: {response.read()!r}"
            while len(data) < events:
                line = response.readline().decode()
                assert line and time.monotonic() < deadline, f"{request} has too few events"
                data += [json.loads(line[5:])] if line.startswith("data:") else []
        return {"request": request, "headers": headers, "status": 200, "stream": data}


def encode(body, headers):
    if isinstance(body, (dict, list)):
        return json.dumps(body), {"content-type": "application/json"} | (headers or {})
    return body, headers


class Cluster:
    """The nodes in the directories `node-0`, `node-1` and so on. A single node runs without a cluster."""

    def __init__(self, program, directory, count, settings, scratch):
        self.program, self.directory, self.count = program, directory, count
        self.settings, self.scratch, self.nodes = settings, scratch, []

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, error, *_):
        # libfaketime removes its shared memory only at a clean exit.
        if error is None:
            self.stop()
        self.kill()

    def start(self):
        addresses = free_addresses(4 * self.count)
        peers = addresses[3::4]
        for index in range(self.count):
            ingress, admin, monitoring, peer = addresses[4 * index : 4 * index + 4]
            environment = {
                "STEAD_NODE_COMPILE_CACHE": str(self.scratch / "compiled"),
                "STEAD_MONITORING_LISTEN": monitoring,
                "STEAD_CLUSTER_SECRET": SECRET,
                "STEAD_CLUSTER_BOOTSTRAP": "create",
                "STEAD_CLUSTER_ENABLED": json.dumps(self.count > 1),
                "STEAD_CLUSTER_EXPECTED_NODES": str(self.count),
                "STEAD_CLUSTER_LISTEN": peer,
                "STEAD_CLUSTER_SEEDS": ",".join(peers) if self.count > 1 else "",
            }
            data, log = self.directory / f"node-{index}", self.scratch / f"{self.directory.name}-{index}.log"
            self.nodes.append(Node(self.program, data, ingress, admin, environment | self.settings, log))
        try:
            wait_until("the nodes are ready", lambda: all(node.is_ready() for node in self.nodes))
        except BaseException:
            self.kill()
            raise

    def stop(self):
        for node in self.nodes:
            node.process.terminate()
        assert [node.process.wait(TIMEOUT_S) for node in self.nodes] == [0] * len(self.nodes)
        self.nodes = []

    def kill(self):
        for node in self.nodes:
            node.process.kill()
        for node in self.nodes:
            node.process.wait()
        self.nodes = []
