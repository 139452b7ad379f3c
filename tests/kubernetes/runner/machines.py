"""The machines of the fixture. Their names are machine1 to machine9."""

from . import kubernetes, paths
from .steps import log, wait_for


def start(count: int) -> list[str]:
    """Starts the first machines, and returns their names when they are ready."""
    names = [f"machine{n}" for n in range(1, count + 1)]
    for name in names:
        _request("start", name)
    wait_for("the machines", lambda: [name for name in names if not kubernetes.nodes().get(name)])
    return names


def kill(name: str) -> None:
    """Ends all processes of a machine, as a loss of power does."""
    log(f"kill {name}")
    _request("kill", name)


def add_volume(machine: str, access_mode: str) -> None:
    """Offers a directory of the machine as a persistent volume. It belongs to root, as a new disk does."""
    (paths.state() / machine / "lib/volume").mkdir(mode=0o755)
    is_on_machine = {"key": "kubernetes.io/hostname", "operator": "In", "values": [machine]}
    spec = {
        "capacity": {"storage": "20Gi"},
        "accessModes": [access_mode],
        "local": {"path": "/var/lib/volume"},
        "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [is_on_machine]}]}},
    }
    kubernetes.apply({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": machine}, "spec": spec})


def _request(verb: str, name: str) -> None:
    (paths.state() / "machines").write_text(f"{verb} {name.removeprefix('machine')}\n")
