"""Checks deploy/: the Kubernetes manifests and the Helm chart against schemas and rules, the
Dockerfile, and the systemd unit. Then plants mistakes and checks that each is found.

Run it with `bash tests/manifests.sh`, which installs the required packages.
"""

import sys
from collections.abc import Iterator

import chart
import connector
import image
import mistakes
import rules
import schemas
import unit
from sources import ROOT
from variant import Variant, files, read

VARIANTS = ("deployment", "statefulset")
# Overlays of a variant. Each has values for the chart in deploy/helm/examples.
OVERLAYS = ("regions", "primary", "standby")
CONNECTOR = "connector"
# Fields in which the pods of the variants may differ.
OWN_FIELDS = {"STEAD_CLUSTER_GRACE", "STEAD_CLUSTER_HANDOVER", "matchLabelKeys", "ephemeral-storage", "volumes"}


def check_rules(variant: Variant) -> list[str]:
    found = []
    for rule in connector.RULES if variant.name == CONNECTOR else rules.RULES:
        try:
            found += [f"{variant.name}: {wrong}" for wrong in rule(variant)]
        except (KeyError, IndexError, ValueError) as error:
            # The rules need fields that are optional for Kubernetes.
            found.append(f"{variant.name}: {rule.__name__}: {error} is missing or can't be read")
    return found


def check_schemas_and_rules(variant: Variant) -> list[str]:
    found = [f"{variant.name}: {wrong}" for manifest in variant.manifests for wrong in schemas.wrong(manifest)]
    return found or check_rules(variant)


def without_own_fields(value):
    """A pod template without the fields in which the variants may differ."""
    if isinstance(value, dict):
        return {key: without_own_fields(part) for key, part in value.items() if key not in OWN_FIELDS}
    if isinstance(value, list):
        named = [part for part in value if not (isinstance(part, dict) and part.get("name") in OWN_FIELDS)]
        return [without_own_fields(part) for part in named]
    return value


def check_manifests(variants: list[Variant]):
    directory = ROOT / "deploy/kubernetes"
    listed = {path for variant in (*VARIANTS, *OVERLAYS, CONNECTOR) for path in files(directory / variant)}
    existing = {path for path in directory.rglob("*.y*ml") if path.name != "kustomization.yaml"}
    for path in sorted(existing - listed):
        yield f"{path.relative_to(ROOT)} is in no kustomization"
    for path in sorted(listed):
        for manifest in read(path):
            for wrong in schemas.wrong(manifest):
                yield f"{path.relative_to(ROOT)}: {wrong}"
    for variant in variants:
        yield from check_rules(variant)
    one, other = variants
    if without_own_fields(one.template) != without_own_fields(other.template):
        yield f"the pods of {one.name} and {other.name} differ in more than {sorted(OWN_FIELDS)}"


def check_chart(variants: list[Variant]) -> Iterator[str]:
    for variant in variants:
        yield from chart.differences(variant, {"variant": variant.name})
        for rendered in chart.examples(variant.name):
            yield from check_schemas_and_rules(rendered)
    yield from chart.values_without_effect()
    yield from chart.wrong_values_accepted()


def check_overlays(overlays: list[Variant]) -> Iterator[str]:
    for overlay in overlays:
        yield from check_schemas_and_rules(overlay)
        (values,) = read(ROOT / f"deploy/helm/examples/{overlay.name}.yaml")
        yield from chart.differences(overlay, values)


def plant_mistakes(variants: list[Variant], planned: list):
    planted = 0
    for variant in variants:
        for mistaken, manifest, words in mistakes.with_each(variant, planned):
            planted += 1
            found = list(schemas.wrong(manifest))
            # The rules assume that the schemas are met.
            found = found or check_rules(mistaken)
            if not any(words in wrong for wrong in found):
                yield f"a mistake was not found: {words!r} in {variant.name}; found: {found}"
    if planted < len(planned):
        yield "some mistakes could not be planted"
    print(f"planted mistakes in {' and '.join(variant.name for variant in variants)}: {planted}")


def main() -> int:
    variants = [Variant.load(name) for name in VARIANTS]
    regions, primary, _ = overlays = [Variant.load(name) for name in OVERLAYS]
    wrong = [*check_manifests(variants), *check_chart(variants), *check_overlays(overlays), *image.wrong(), *unit.wrong()]
    example = Variant.load(CONNECTOR)
    wrong += check_rules(example)
    # Mistakes are planted only into correct files.
    wrong = wrong or [
        *plant_mistakes(variants, mistakes.MISTAKES),
        *plant_mistakes([regions], mistakes.REGION_MISTAKES),
        *plant_mistakes([primary], mistakes.STANDBY_MISTAKES),
        *plant_mistakes([example], connector.MISTAKES),
        *image.mistakes_missed(),
        *unit.mistakes_missed(),
    ]
    for sentence in wrong:
        print(f"error: {sentence}", file=sys.stderr)
    if not wrong:
        print(f"deploy/ is correct for Kubernetes {schemas.OLDEST} and {schemas.NEWEST}")
    return 1 if wrong else 0


sys.exit(main())
