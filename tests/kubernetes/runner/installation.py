"""Installs the manifests of deploy/, as docs/operating/kubernetes.md says. Only the image is changed."""

import json
import os
from pathlib import Path

from . import paths
from .kubernetes import kubectl
from .steps import log, run

REPOSITORY = "localhost/stead"


def with_kustomize(variant: str, manifests: Path = paths.ROOT / "deploy/kubernetes", tag: str = "test") -> None:
    """Applies a variant through an overlay."""
    overlay = paths.state() / f"overlay-{tag}"
    overlay.mkdir(exist_ok=True)
    kustomization = {
        "resources": [os.path.relpath(manifests / variant, overlay)],
        "images": [{"name": "stead", "newName": REPOSITORY, "newTag": tag}],
    }
    (overlay / "kustomization.yaml").write_text(json.dumps(kustomization))
    kubectl("apply", "--kustomize", str(overlay))


def with_helm(variant: str) -> None:
    """Installs the chart as the release `stead`."""
    values = f"variant={variant},image.repository={REPOSITORY},image.tag=test"
    log(f"helm install stead deploy/helm/stead --set {values}")
    run("helm", "install", "stead", paths.ROOT / "deploy/helm/stead", "--set", values)
