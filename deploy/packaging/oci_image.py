"""Writes a container image with a Stead program, without Docker.

    python3 deploy/packaging/oci_image.py PROGRAM OUTPUT.tar --tag stead:0.1.0

The archive is an OCI image layout that also has the manifest of `docker save`. So `ctr images import`,
`docker load` and `podman load` accept it. Its settings are read from the last stage of deploy/Dockerfile.
A dynamically linked program gets the libraries of this machine.
"""

import argparse
import gzip
import hashlib
import io
import json
import os
import re
import shlex
import struct
import subprocess
import sys
import tarfile
from dataclasses import dataclass
from pathlib import Path, PurePosixPath
from typing import Any

DOCKERFILE = Path(__file__).resolve().parents[1] / "Dockerfile"
CERTIFICATES = "/etc/ssl/certs/ca-certificates.crt"
ARCHITECTURES = {62: "amd64", 183: "arm64"}
"""OCI's names for the values of `e_machine` in an ELF header."""
PT_INTERP = 3
TAG = re.compile(r"(?P<name>[a-z0-9][a-z0-9._:/-]*):(?P<version>\w[\w.-]{0,127})", re.ASCII)
MEDIA_TYPE = "application/vnd.oci.image"

Json = dict[str, Any]


class ImageError(Exception):
    """The input can't become an image. Nothing was written."""


@dataclass(frozen=True)
class Entry:
    """A member of a tar archive: a file, or a directory if it has no contents."""

    contents: bytes | None = None
    mode: int = 0o755
    owner: int = 0


def write_image(output: Path, tag: str, architecture: str, settings: Json, entries: dict[str, Entry]) -> None:
    """Writes an image with one layer. Equal arguments give equal bytes."""
    name, version = qualified_name(tag)
    blobs: dict[str, Entry] = {}

    def add_blob(kind: str, contents: bytes) -> Json:
        blobs[blob_path(digest(contents))] = Entry(contents, 0o644)
        return {"mediaType": f"{MEDIA_TYPE}.{kind}", "digest": digest(contents), "size": len(contents)}

    files = archive(entries)
    platform = {"architecture": architecture, "os": "linux"}
    rootfs = {"type": "layers", "diff_ids": [digest(files)]}
    layer = add_blob("layer.v1.tar+gzip", gzip.compress(files, compresslevel=1, mtime=0))
    config = add_blob("config.v1+json", encode(platform | {"config": settings, "rootfs": rootfs}))
    manifest = {"schemaVersion": 2, "mediaType": f"{MEDIA_TYPE}.manifest.v1+json", "config": config, "layers": [layer]}
    names = {"io.containerd.image.name": f"{name}:{version}", "org.opencontainers.image.ref.name": version}
    listed = add_blob("manifest.v1+json", encode(manifest)) | {"platform": platform, "annotations": names}
    indexes = {
        "oci-layout": {"imageLayoutVersion": "1.0.0"},
        "index.json": {"schemaVersion": 2, "mediaType": f"{MEDIA_TYPE}.index.v1+json", "manifests": [listed]},
        "manifest.json": [
            {"Config": blob_path(config["digest"]), "RepoTags": [tag], "Layers": [blob_path(layer["digest"])]}
        ],
    }
    partial = output.with_name(output.name + ".partial")
    partial.write_bytes(archive(blobs | {path: Entry(encode(value), 0o644) for path, value in indexes.items()}))
    partial.replace(output)


def program_entries(program: Path, path: str) -> tuple[str, dict[str, Entry]]:
    """The architecture of a Linux program, and the files that it needs to run as `path`."""
    code = program.read_bytes()
    architecture, is_dynamic = read_elf_header(program, code)
    entries = {path: Entry(code)}
    if is_dynamic:
        found = subprocess.run(["ldd", program], capture_output=True, text=True, timeout=60, check=False)
        if found.returncode or "not found" in found.stdout:
            raise ImageError(f"this machine lacks libraries of {program}; use a static program\n{found.stdout}")
        entries |= {name: Entry(Path(name).read_bytes()) for name in re.findall(r"(/\S+) \(0x", found.stdout)}
    return architecture, entries


def read_elf_header(program: Path, code: bytes) -> tuple[str, bool]:
    """The architecture of a program, and whether it is linked dynamically."""
    unsupported = ImageError(f"{program} is not a Linux program for x86-64 or arm64")
    if not code.startswith(b"\x7fELF\x02\x01"):
        raise unsupported
    try:
        machine, offset, size, count = struct.unpack_from("<18xH12xQ14xHH", code)
        segments = [struct.unpack_from("<I", code, offset + index * size)[0] for index in range(count)]
        return ARCHITECTURES[machine], PT_INTERP in segments
    except (struct.error, KeyError):
        raise unsupported from None


def dockerfile_settings(text: str) -> Json:
    """The `config` object of the image that the last stage of a Dockerfile builds."""
    settings: Json = {"Env": ["PATH=/usr/local/bin"]}
    stage = re.split(r"^FROM .*$", text.replace("\\\n", " "), flags=re.MULTILINE)[-1]
    for instruction, value in re.findall(r"^([A-Za-z]+) +(.*)$", stage, re.MULTILINE):
        match instruction:
            case "USER":
                settings["User"] = value
            case "WORKDIR":
                settings["WorkingDir"] = value
            case "STOPSIGNAL":
                settings["StopSignal"] = value
            case "ENV":
                settings["Env"] += shlex.split(value)
            case "VOLUME":
                settings["Volumes"] = {path: {} for path in value.split()}
            case "EXPOSE":
                settings["ExposedPorts"] = {port if "/" in port else f"{port}/tcp": {} for port in value.split()}
            case "ENTRYPOINT" | "CMD":
                settings[instruction.capitalize()] = json.loads(value)
            case "COPY" | "RUN":
                pass  # `write_stead_image` adds the same files.
            case _:
                raise ImageError(f"{DOCKERFILE} has the instruction {instruction}, which this script doesn't know")
    return settings


def write_stead_image(
    program: Path, output: Path, tag: str, documents: list[Path], connect: Path | None, certificates: Path | None
) -> None:
    """Writes the image of a node. Only librdkafka needs `certificates`: the programs have Mozilla's."""
    settings = dockerfile_settings(DOCKERFILE.read_text())
    architecture, entries = program_entries(program, settings["Entrypoint"][0])
    if connect:
        entries |= program_entries(connect, settings["Entrypoint"][0] + "-connect")[1]
    if certificates:
        entries[CERTIFICATES] = Entry(certificates.read_bytes(), 0o644)
    user = int(settings["User"].partition(":")[0])
    # A new volume inherits the owner of its directory.
    entries |= {volume: Entry(mode=0o700, owner=user) for volume in settings["Volumes"]}
    entries["/tmp"] = Entry(mode=0o1777)
    entries |= {f"/usr/share/doc/stead/{path.name}": Entry(path.read_bytes(), 0o644) for path in documents}
    write_image(output, tag, architecture, settings, entries)


def qualified_name(tag: str) -> tuple[str, str]:
    """The name and version in a tag. The name is completed as the kubelet does it when it looks for the image."""
    found = TAG.fullmatch(tag)
    if not found:
        raise ImageError(f"{tag!r} is not a tag; write NAME:VERSION, as in stead:0.1.0")
    name, version = found["name"], found["version"]
    first, slash, _ = name.partition("/")
    if not slash:
        return f"docker.io/library/{name}", version
    names_registry = first == "localhost" or "." in first or ":" in first
    return (name if names_registry else f"docker.io/{name}"), version


def archive(entries: dict[str, Entry]) -> bytes:
    """A tar archive of the entries and their parent directories."""
    members = {PurePosixPath(path.lstrip("/")): entry for path, entry in entries.items()}
    parents = {parent: Entry() for path in members for parent in path.parents[:-1]}
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as tar:
        for path, entry in sorted((parents | members).items()):
            header = tarfile.TarInfo(str(path))
            header.type = tarfile.DIRTYPE if entry.contents is None else tarfile.REGTYPE
            header.size, header.mode = len(entry.contents or b""), entry.mode
            header.uid = header.gid = entry.owner
            header.mtime = int(os.environ.get("SOURCE_DATE_EPOCH", "0"))
            tar.addfile(header, io.BytesIO(entry.contents or b""))
    return buffer.getvalue()


def digest(contents: bytes) -> str:
    return "sha256:" + hashlib.sha256(contents).hexdigest()


def blob_path(blob_digest: str) -> str:
    return "blobs/" + blob_digest.replace(":", "/")


def encode(value: object) -> bytes:
    return json.dumps(value, sort_keys=True).encode()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", type=Path, help="a Stead program for Linux")
    parser.add_argument("output", type=Path, help="the archive to write")
    parser.add_argument("--tag", required=True, help="NAME:VERSION of the image")
    parser.add_argument("--document", type=Path, action="append", default=[], help="a file for /usr/share/doc/stead")
    parser.add_argument("--connect", type=Path, help="the program stead-connect, for the same architecture")
    parser.add_argument("--certificates", type=Path, help=f"a file for {CERTIFICATES}")
    arguments = parser.parse_args()
    try:
        write_stead_image(
            arguments.program,
            arguments.output,
            arguments.tag,
            arguments.document,
            arguments.connect,
            arguments.certificates,
        )
    except (ImageError, OSError) as error:
        sys.exit(f"error: {error}")


if __name__ == "__main__":
    main()
