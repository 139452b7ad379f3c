"""An operator's access to the admin API of the pods."""

import http.client
import json
import os
import secrets
from pathlib import Path

from . import paths
from .kubernetes import Json, Pod, with_port
from .steps import log, run

PORT = 8081


class Admin:
    """Has the cluster's secret, and a token that it signed."""

    def __init__(self) -> None:
        self.secret = secrets.token_hex(32)
        self.program = paths.inputs() / "stead"
        environment = {"STEAD_CLUSTER_SECRET": self.secret}
        self._token = run(self.program, "token", "test", "--role", "operate", environment=environment).strip()

    def environment(self, address: str) -> dict[str, str]:
        """The variables with which the command line uses the admin API at an IP address."""
        return {**os.environ, "STEAD_ADMIN": f"http://{with_port(address, PORT)}", "STEAD_ADMIN_TOKEN": self._token}

    def stead(self, pod: Pod, *arguments: str | Path) -> str:
        """Logs and runs a command against a pod."""
        log(f"stead {' '.join(map(str, arguments))}")
        return run(self.program, *arguments, environment=self.environment(pod.address))

    def cluster_status(self, pod: Pod) -> Json | None:
        """The status as this pod sees it, or None if the pod doesn't respond with one."""
        if not pod.address:
            return None
        connection = http.client.HTTPConnection(pod.address, PORT, timeout=3)
        try:
            connection.request("GET", "/cluster", headers={"Authorization": f"Bearer {self._token}"})
            response = connection.getresponse()
            return json.load(response) if response.status == http.HTTPStatus.OK else None
        except (OSError, http.client.HTTPException):
            return None
        finally:
            connection.close()
