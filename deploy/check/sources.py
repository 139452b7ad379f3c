"""Reads settings, admin paths and the version from the source code."""

import re
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]


def settings() -> dict[str, str]:
    """The environment variable and the default of every setting."""
    text = (ROOT / "host/config/src/sections.rs").read_text()
    found = {}
    for section in re.finditer(r'\w+ in "(\w+)" \{(.*?)^\s{4}\}', text, re.DOTALL | re.MULTILINE):
        for entry in re.finditer(r'^\s+(\w+): [\w:<>]+ = "([^"]*)"', section[2], re.MULTILINE):
            found[f"STEAD_{section[1]}_{entry[1]}".upper()] = entry[2]
    assert "STEAD_NODE_DATA" in found and len(found) > 40, "the settings could not be read"
    return found


def monitoring_paths() -> set[str]:
    """The paths that the monitoring server serves."""
    text = "".join(file.read_text() for file in (ROOT / "host/ingress/src/monitoring").glob("*.rs"))
    found = set(re.findall(r'utoipa::path\(get, path = "([^"]+)"', text))
    assert found, "the paths could not be read"
    return found


def version() -> str:
    """The workspace's version."""
    text = (ROOT / "Cargo.toml").read_text()
    found = re.search(r'^\[workspace\.package\]\nversion = "([^"]+)"', text, re.MULTILINE)
    assert found, "the version could not be read"
    return found[1]


def seconds(duration: str) -> int:
    """A duration such as `15s`, in seconds."""
    found = re.fullmatch(r"(\d+)(s|m|h)", duration)
    if not found:
        raise ValueError(f"{duration!r}, a duration in s, m or h,")
    return int(found[1]) * {"s": 1, "m": 60, "h": 3600}[found[2]]


def mebibytes(size: str) -> int:
    """A size such as `1GiB` or `1Gi`, in MiB."""
    found = re.fullmatch(r"(\d+)(Mi|Gi)B?", size)
    if not found:
        raise ValueError(f"{size!r}, a size in Mi or Gi,")
    return int(found[1]) * {"Mi": 1, "Gi": 1024}[found[2]]
