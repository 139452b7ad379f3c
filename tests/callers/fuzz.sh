#!/usr/bin/env bash
# Sends generated requests to $URL: one short round, or longer rounds for as many seconds as the argument says.
set -euo pipefail
# An entity may reject any valid request, and a missing entity is an empty one. So these checks don't apply.
excluded=positive_data_acceptance,use_after_free,ensure_resource_availability
effort=(--phases coverage,fuzzing --max-examples 100)
[ "$1" -gt 0 ] || effort=(--phases fuzzing --max-examples 5)
for ((seed = 1; seed == 1 || SECONDS < $1; seed++)); do
    # The query `echo-bytes` takes a body, which the fuzzer doesn't send with GET. `look-up` needs collections.
    schemathesis run "$URL/openapi.json" --checks all --exclude-checks $excluded --seed $seed "${effort[@]}" \
        --exclude-operation-id probe.echo-bytes --exclude-operation-id probe.look-up \
        --suppress-health-check all --warnings off --no-color
done
