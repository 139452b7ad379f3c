"""In Chromium, a page of another origin sends a command, and follows a live query directly and through nginx.

    python3 tests/browser/check.py target/release/stead

Needs `chromium` and `nginx` in PATH.
"""

import contextlib
import os
import queue
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.request import Request, urlopen

TIMEOUT_S = 60
VIEW = """create table clicks (id text primary key);
-- on: clicks/published
insert or ignore into clicks values (@id);
-- query: count
select count(*) as clicks from clicks;
"""
# Only the paths differ from the defaults.
NGINX = """daemon off; master_process off; pid nginx.pid; events {}
http {
    access_log off;
    client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
    server { listen 127.0.0.1:PORT; location / { proxy_pass INGRESS; } }
}
"""
reports = queue.Queue()
seen = set()


class Page(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Type", "text/html")
        self.end_headers()
        self.wfile.write(Path(__file__).with_name("page.html").read_bytes())

    def do_POST(self):
        reports.put(self.rfile.read(int(self.headers["Content-Length"])).decode())
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_):
        pass


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


def expect(*lines):
    deadline = time.monotonic() + TIMEOUT_S
    while missing := set(lines) - seen:
        try:
            seen.add(reports.get(timeout=max(0, deadline - time.monotonic())))
        except queue.Empty:
            sys.exit(f"the page has not reported {sorted(missing)}, only {sorted(seen)}")
    print("ok:", "; ".join(lines))


@contextlib.contextmanager
def running(directory, *command):
    with open(directory / "log", "a") as log:
        process = subprocess.Popen(command, cwd=directory, stdout=log, stderr=log, start_new_session=True)
    try:
        yield
    finally:
        os.killpg(process.pid, signal.SIGKILL)
        process.wait()


def wait_until_ready(admin):
    for _ in range(TIMEOUT_S * 10):
        with contextlib.suppress(OSError):
            return urlopen(f"http://{admin}/readyz", timeout=TIMEOUT_S).close()
        time.sleep(0.1)
    sys.exit("the node didn't start")


def check(stead, directory):
    page = ThreadingHTTPServer(("127.0.0.1", 0), Page)
    threading.Thread(target=page.serve_forever, daemon=True).start()
    origin, proxy_port = f"http://localhost:{page.server_port}", free_port()
    ingress, admin, peers = (f"127.0.0.1:{free_port()}" for _ in range(3))
    (directory / "totals.sql").write_text(VIEW)
    (directory / "nginx.conf").write_text(NGINX.replace("PORT", str(proxy_port)).replace("INGRESS", f"http://{ingress}"))

    def node(data, *settings):
        settings += (f"ingress.listen={ingress}", f"admin.listen={admin}", f"ingress.allowed-hosts={origin}")
        return running(directory, stead, "node", "--data", data, *(f"--set={setting}" for setting in settings))

    def run(*arguments):
        return subprocess.check_output([stead, *arguments, "--admin", admin], cwd=directory, text=True)

    chromium = ["chromium", "--headless", "--disable-gpu", "--no-first-run", "--user-data-dir=profile"]
    chromium += ["--disable-background-networking", "--disable-component-update", "--disable-sync", "--disable-quic"]
    chromium += ["--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE localhost, EXCLUDE 127.0.0.1"]
    chromium += ["--no-sandbox"] if os.geteuid() == 0 else []
    with contextlib.ExitStack() as clients:
        with node("data"):
            wait_until_ready(admin)
            run("deploy", "--topic", "clicks")
            run("deploy", "totals.sql")
            clients.enter_context(running(directory, "nginx", "-p", directory, "-e", "stderr", "-c", "nginx.conf"))
            url = f"{origin}/?direct=http://{ingress}&nginx=http://127.0.0.1:{proxy_port}"
            clients.enter_context(running(directory, *chromium, url))
            expect("command: 204, sequence 1", "error: unknown-view", "foreign: refused")
            expect("direct: 1 clicks", "nginx: 1 clicks")
            assert run("entities", "clicks").split() == ["ann"]
            urlopen(Request(f"http://{ingress}/topics/clicks/bob", b"{}", {"Content-Type": "application/json"})).close()
            expect("direct: 2 clicks", "nginx: 2 clicks")
        # A node that waits for a cluster keeps starting.
        seen.clear()
        cluster = ["enabled=true", "bootstrap=join", f"listen={peers}", f"seeds={peers}"]
        with node("waiting", *(f"cluster.{setting}" for setting in cluster)):
            expect("direct: unavailable")
        with node("data"):
            expect("direct: 2 clicks")


with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as temporary:
    try:
        check(Path(sys.argv[1]).resolve(), Path(temporary))
    except BaseException:
        print(Path(temporary, "log").read_text()[-4000:], file=sys.stderr)
        raise
