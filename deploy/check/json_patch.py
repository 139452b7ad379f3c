"""The part of JSON Patch (RFC 6902) that the kustomizations use."""

from typing import Any


def apply(document: Any, operation: dict[str, Any]) -> None:
    """Applies `add` or `replace`. Raises an error where kustomize would."""
    *parents, last = (part.replace("~1", "/").replace("~0", "~") for part in operation["path"].split("/")[1:])
    for part in parents:
        document = document[int(part) if isinstance(document, list) else part]
    match operation["op"], document:
        case "add", list():
            document.insert(len(document) if last == "-" else int(last), operation["value"])
        case "replace", list():
            document[int(last)] = operation["value"]
        case "add", dict():
            document[last] = operation["value"]
        case "replace", dict() if last in document:
            document[last] = operation["value"]
        case _:
            raise ValueError(f"{operation} can't be applied")
