"""Checks the documentation against the repository: `python3 tests/docs.py`.

Links, anchors and paths must exist. Each page must be listed, and have no date. The references must name every route,
error code, manifest key, command and section of settings that the sources have.
"""

import os
import re
import sys
from pathlib import Path, PurePosixPath
from posixpath import normpath
from urllib.parse import unquote

ROOT = Path(__file__).resolve().parent.parent
GENERATED = {".git", "target", "node_modules", "__pycache__", "data", ".stead-up"}
SOURCE_DIRECTORIES = ("benchmarks", "deploy", "docs", "guest-sdk", "host", "samples", "tests", "wit")
INDEXES = ("README.md", "docs/internals/README.md")
MANIFEST_TYPES = {
    "manifest": ("Manifest", "SnapshotPolicy", "Retention", "Route"),
    "authentication": ("Authentication",),
    "collection": ("CollectionSettings",),
    "destinations/subscriber": ("Subscription",),
    "destinations/webhook": ("Webhook",),
    "destinations/consumer_group": ("ConsumerGroup",),
}

FENCED = re.compile(r"^```.*?^```$", re.M | re.S)
CODE = re.compile(r"`[^`]*`")
LINK = re.compile(r"\]\(([^)\s]+)\)")
PATH = re.compile(rf"(?<![\w./$<>{{}}-])((?:{'|'.join(SOURCE_DIRECTORIES)})/[\w./-]*)(?![\w./*{{<…-])")
RECORDED = re.compile(r"/golden/|^tests/released/[0-9a-f]{7,}/")
MONTH = "January|February|March|April|May|June|July|August|September|October|November|December"
DATE = re.compile(rf"\b20\d\d-\d\d-\d\d\b|\b\d\d? (?:{MONTH})\b|\b(?:{MONTH}) \d|\b(?:[Ii]n|[Ss]ince) (?:{MONTH})\b")


class Repository:
    """The text of each file by its path. Binary files are empty."""

    def __init__(self, files):
        self.files = files
        self.paths = set(files) | {str(parent) for path in files for parent in PurePosixPath(path).parents}
        self.pages = {path: text for path, text in files.items() if path.endswith(".md")}

    @classmethod
    def read(cls):
        files = {}
        for directory, subdirectories, names in os.walk(ROOT):
            subdirectories[:] = sorted(set(subdirectories) - GENERATED)
            for path in (Path(directory, name) for name in sorted(names)):
                try:
                    text = path.read_text(encoding="utf-8")
                except (UnicodeDecodeError, IsADirectoryError):
                    text = ""
                files[path.relative_to(ROOT).as_posix()] = text
        return cls(files)

    def rust(self, prefix):
        """The Rust sources under a path, without their unit tests."""
        sources = (text for path, text in self.files.items() if path.startswith(prefix) and path.endswith(".rs"))
        return "\n".join(text.split("#[cfg(test)]\nmod tests {")[0] for text in sources)


def blank(pattern, text):
    """Removes the matches, and keeps the line numbers."""
    return pattern.sub(lambda match: "\n" * match[0].count("\n"), text)


def prose(text):
    return blank(CODE, blank(FENCED, text))


def place(path, match):
    line = match.string.count("\n", 0, match.start()) + 1
    return f"{path}:{line}"


def resolve(page, relative):
    return normpath(f"{PurePosixPath(page).parent}/{relative}")


def anchors(text):
    """The anchors that GitHub gives to the headings."""
    found = set()
    for heading in re.findall(r"^#+ (.*)", blank(FENCED, text), re.M):
        name = re.sub(r"[^\w -]", "", LINK.sub("]", heading).lower()).replace(" ", "-")
        found.add(next(a for a in (name, *(f"{name}-{n}" for n in range(1, 100))) if a not in found))
    return found


def links(page, text):
    """Each link within the repository: its match, its target and its anchor."""
    for match in LINK.finditer(prose(text)):
        if not re.match(r"[a-z]+:", match[1]):
            relative, _, anchor = unquote(match[1]).partition("#")
            yield match, resolve(page, relative) if relative else page, anchor


def broken_links(repository):
    for page, text in repository.pages.items():
        for match, target, anchor in links(page, text):
            if target not in repository.paths:
                yield f"{place(page, match)}: the link {match[1]} leads to no file"
            elif anchor and target in repository.pages and anchor not in anchors(repository.pages[target]):
                yield f"{place(page, match)}: {target} has no heading #{anchor}"


def missing_paths(repository):
    """Pages may name any path, from the root or from a directory above them. Sources are checked for pages.

    This file plants wrong paths, and recordings of a release keep its paths.
    """
    for file, text in repository.files.items():
        if file == "tests/docs.py" or (RECORDED.search(file) and file not in repository.pages):
            continue
        is_page = file in repository.pages
        bases = PurePosixPath(file).parents if is_page else ["."]
        pattern = PATH if is_page else re.compile(r"(?<![\w-])(?<![\w-]/)(docs/[\w/-]+\.md)")
        for match in pattern.finditer(blank(LINK, text)):
            path = match[1].rstrip(".")
            is_generated = not GENERATED.isdisjoint(path.split("/"))
            if not is_generated and all(normpath(f"{base}/{path}") not in repository.paths for base in bases):
                yield f"{place(file, match)}: there is no {path}"


def missing_entry_points(repository):
    """In the map, a short path belongs to a directory that its row has named before."""
    for row in re.finditer(r"^\|.*", repository.pages["ARCHITECTURE.md"], re.M):
        directories = ["."]
        for path in re.findall(r"`([\w./-]+(?:\.(?:rs|py|sh|md|wit|wat|json)|/\w*))`", row[0]):
            found = {normpath(f"{directory}/{path}") for directory in directories} & repository.paths
            directories += [d for one in found for d in (one, PurePosixPath(one).parent)]
            if not found:
                yield f"{place('ARCHITECTURE.md', row)}: there is no {path}"


def unlisted_pages(repository):
    listed = set()
    for index in INDEXES:
        rows = "\n".join(re.findall(r"^\|.*", repository.pages[index], re.M))
        listed |= {target for _, target, _ in links(index, rows)}
    for page in repository.pages:
        if page.startswith("docs/") and page not in listed:
            yield f"{page}: add the page to the table in {' or '.join(INDEXES)}"


def dates(repository):
    """Dates in code are examples."""
    for page, text in repository.pages.items():
        for match in DATE.finditer(prose(text)):
            yield f"{place(page, match)}: the date {match[0]!r} belongs in a commit; docs state the present"


def admin_routes(repository):
    source = repository.rust("host/ingress/src/admin/") + repository.rust("host/ingress/src/monitoring/")
    routes = re.findall(r'utoipa::path\((\w+), path = "([^"]+)"', source)
    return (f"`{method.upper()} {path}`" for method, path in routes)


def error_codes(repository):
    pattern = r'(?:StatusCode::[A-Z_]+,|bad_request\()\s*"([a-z-]+)"'
    return (f"`{code}`" for code in re.findall(pattern, repository.rust("host/ingress/src/")))


def manifest_keys(repository):
    for file, types in MANIFEST_TYPES.items():
        for name in types:
            body = repository.files[f"host/model/src/{file}.rs"].split(f"pub struct {name} {{")[1].split("\n}")[0]
            for renamed, field, kind in re.findall(r'(?:rename = "(\w+)".*\n\s*)?pub (\w+): (.*)', body):
                key = renamed or field.replace("_", "-")
                is_table = any(re.search(rf"\b{table}\b", kind) for all_ in MANIFEST_TYPES.values() for table in all_)
                yield f"[{key}" if is_table else f"| `{key}` |"


def commands(repository):
    body = repository.files["host/stead/src/cli.rs"].split("enum Command {")[1].split("\n}")[0]
    for hidden, variant in re.findall(r"(hide = true.*\n)?^    ([A-Z]\w*)", body, re.M):
        if not hidden:
            yield "`" + re.sub(r"(?<=.)(?=[A-Z])", "-", variant).lower()


def sections(repository):
    return (f"| `{name}` |" for name in re.findall(r'Section in "(\w+)"', repository.rust("host/config/src/")))


REFERENCES = {
    "docs/reference/admin-api.md": admin_routes,
    "docs/reference/errors.md": error_codes,
    "docs/reference/manifest.md": manifest_keys,
    "docs/reference/cli.md": commands,
    "docs/reference/configuration.md": sections,
}


def incomplete_references(repository):
    for page, find in REFERENCES.items():
        names = sorted(set(find(repository)))
        if not names:
            yield f"tests/docs.py: {find.__name__} finds nothing in the sources; adapt it"
        yield from (f"{page}: it lacks {name}" for name in names if name not in repository.pages[page])


CHECKS = (broken_links, missing_paths, missing_entry_points, unlisted_pages, dates, incomplete_references)

# Each check must find its mistakes: a file, a text in it, and the replacement.
PLANTED_MISTAKES = (
    (broken_links, "README.md", "# Stead", "[a](docs/absent.md)"),
    (broken_links, "README.md", "# Stead", "[a](ARCHITECTURE.md#absent)"),
    (missing_paths, "README.md", "# Stead", "`host/absent.rs`"),
    (missing_paths, "README.md", "# Stead", "    bash tests/absent.sh"),
    (missing_paths, "host/stead/src/cli.rs", "//!", "//! ../../docs/absent.md"),
    (missing_entry_points, "ARCHITECTURE.md", "`request_handler.rs`", "`absent.rs`"),
    (unlisted_pages, "README.md", "(docs/guides/views.md)", ""),
    (dates, "BENCHMARKS.md", "# Benchmarks", "Measured on 2030-01-31."),
    (incomplete_references, "host/ingress/src/admin/status.rs", "path(get,", "path(put,"),
    (incomplete_references, "host/ingress/src/service_errors.rs", '"disk-full"', '"absent"'),
    (incomplete_references, "host/model/src/manifest.rs", "pub mcp:", "pub absent:"),
    (incomplete_references, "host/stead/src/cli.rs", "    Deploy(", "    Absent("),
    (incomplete_references, "host/config/src/sections.rs", 'in "chaos"', 'in "absent"'),
)


def overlooked_mistakes(repository):
    for check, file, text, replacement in PLANTED_MISTAKES:
        changed = Repository(repository.files | {file: repository.files[file].replace(text, replacement)})
        if not any(check(changed)):
            yield f"tests/docs.py: {check.__name__} overlooks {replacement!r} in place of {text!r} in {file}"


def main():
    repository = Repository.read()
    mistakes = [mistake for check in CHECKS for mistake in check(repository)] or list(overlooked_mistakes(repository))
    if mistakes:
        sys.exit("\n".join(mistakes))
    print(f"{len(repository.pages)} pages are correct, and {len(PLANTED_MISTAKES)} planted mistakes were found")


if __name__ == "__main__":
    main()
