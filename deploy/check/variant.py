"""A variant of the deployment: all manifests that its kustomization lists."""

from pathlib import Path

import yaml

import json_patch
from sources import ROOT

WORKLOADS = ("Deployment", "StatefulSet")


class StrictLoader(yaml.SafeLoader):
    """A YAML loader that refuses duplicate keys, as Kubernetes does."""

    def construct_mapping(self, node, deep=False):
        keys = [self.construct_object(key, deep=True) for key, _ in node.value]
        for key in keys:
            if keys.count(key) > 1:
                raise yaml.constructor.ConstructorError(
                    None, None, f"duplicate key {key!r}", node.start_mark
                )
        return super().construct_mapping(node, deep)


def read(path: Path) -> list[dict]:
    """The documents of a file."""
    documents = yaml.load_all(path.read_text(), Loader=StrictLoader)
    return [document for document in documents if document is not None]


def read_kustomization(directory: Path) -> dict:
    (kustomization,) = read(directory / "kustomization.yaml")
    # Other keys could change the manifests, and are not supported here.
    known = {"apiVersion", "kind", "resources", "patches"}
    assert set(kustomization) <= known, f"{directory}: kustomization.yaml has more than {known}"
    return kustomization


def build(directory: Path) -> list[dict]:
    """The manifests of a kustomization, with its patches applied."""
    kustomization = read_kustomization(directory)
    paths = [(directory / resource).resolve() for resource in kustomization["resources"]]
    manifests = [manifest for path in paths for manifest in (build(path) if path.is_dir() else read(path))]
    for patch in kustomization.get("patches", []):
        (target,) = [one for one in manifests if patch["target"] == {"kind": one["kind"], "name": one["metadata"]["name"]}]
        for operation in yaml.load(patch["patch"], Loader=StrictLoader):
            json_patch.apply(target, operation)
    return manifests


def files(directory: Path) -> list[Path]:
    """The manifests that a kustomization lists, directly or through other kustomizations."""
    found = []
    for resource in read_kustomization(directory)["resources"]:
        path = (directory / resource).resolve()
        found += files(path) if path.is_dir() else [path]
    return found


class Variant:
    """The manifests, with properties for the parts that rules use."""

    def __init__(self, name: str, manifests: list[dict]):
        self.name = name
        self.manifests = manifests

    @classmethod
    def load(cls, name: str) -> "Variant":
        return cls(name, build(ROOT / "deploy/kubernetes" / name))

    def of(self, *kinds: str) -> list[dict]:
        return [manifest for manifest in self.manifests if manifest["kind"] in kinds]

    @property
    def workload(self) -> dict:
        (workload,) = self.of(*WORKLOADS)
        return workload

    @property
    def is_deployment(self) -> bool:
        return self.workload["kind"] == "Deployment"

    @property
    def template(self) -> dict:
        return self.workload["spec"]["template"]

    @property
    def pod(self) -> dict:
        return self.template["spec"]

    @property
    def container(self) -> dict:
        (container,) = self.pod["containers"]
        return container

    @property
    def config(self) -> dict[str, str]:
        (config,) = self.of("ConfigMap")
        return config["data"]

    @property
    def environment(self) -> dict[str, object]:
        """The container's environment variables: the value, or its source."""
        own = self.container["env"]
        return {**self.config, **{entry["name"]: entry.get("value", entry.get("valueFrom")) for entry in own}}

    @property
    def ports(self) -> dict[str, tuple[int, str]]:
        ports = self.container["ports"]
        return {port["name"]: (port["containerPort"], port.get("protocol", "TCP")) for port in ports}

    @property
    def headless(self) -> dict:
        (service,) = [s for s in self.of("Service") if s["spec"].get("clusterIP") == "None"]
        return service
