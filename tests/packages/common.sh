# shellcheck shell=bash
# What all checks use. tests/packages.sh runs each in an empty directory, in mount and process namespaces of its own.
set -euxo pipefail
checkout=${checkout:?run tests/packages.sh} packages=${packages:?}
# shellcheck disable=SC2034 # The checks use it.
architecture=$(dpkg --print-architecture)

hide_checkout() {
    mount -t tmpfs -o ro hidden "$checkout"
    [ ! -e "$checkout/Cargo.toml" ]
}

# `without_network FUNCTION` runs a function with only a loopback interface, so the default ports are free.
without_network() {
    # shellcheck disable=SC2046 # One word for each function.
    export -f $(compgen -A function)
    CARGO_NET_OFFLINE=true unshare --net bash -euxo pipefail -c "ip link set lo up; $1"
}

start_node() {
    stead node "$@" &
    node=$!
    wait_for_node
}

wait_for_node() {
    for _ in $(seq 600); do
        if curl --fail --silent --max-time 5 127.0.0.1:8081/readyz; then return; fi
        kill -0 "$node"
        sleep 0.1
    done
    return 1
}

stop_node() {
    kill "$node"
    wait "$node"
}

# New, deploy, call.
first_steps() {
    stead new counter --lang "${STEAD_LANGUAGE:-c}"
    stead deploy counter --build
    [ "$(stead call counter/a increment '{"by": 2}')" = 2 ]
    [ "$(stead call counter/a increment '{"by": 3}')" = 5 ]
}

check_counter_survived() {
    [ "$(curl --fail --silent 127.0.0.1:8080/entities/counter/a/value)" = 5 ]
}

# The first steps on a node with default settings, and a restart.
use_program() {
    start_node "$@"
    first_steps
    stop_node
    start_node "$@"
    check_counter_survived
    stop_node
}

# `use_connector DIRECTORY COMMAND...` writes a topic of the running node to a Parquet file. The command gets the connector's file.
use_connector() {
    local directory=$1 connector
    shift
    printf 'type = "clicks"\npublic-events = ["published"]\n' >clicks.toml
    stead deploy --topic clicks --manifest clicks.toml
    echo '{"page": "/"}' | stead import - --format jsonl --topic clicks
    cat >"$directory/sink.toml" <<END
name = "clicks"
stead.url = "http://127.0.0.1:8080"
from.stead = { type = "clicks", start = "beginning" }
to.parquet = { location = "lake", file-age = "0s" }
END
    "$@" sink.toml &
    connector=$!
    for _ in $(seq 600); do
        if compgen -G "$directory/lake/data/*.parquet"; then break; fi
        kill -0 "$connector"
        sleep 0.1
    done
    grep --quiet '"rows":1,' "$directory"/lake/_manifests/*.json
    kill "$connector"
    wait "$connector"
}

# `unpack_tarball ARCHITECTURE` puts its program first in PATH.
unpack_tarball() {
    mkdir unpacked
    tar --extract --file "$packages"/stead-*-linux-"$1".tar.gz --directory unpacked --strip-components 1
    PATH=$PWD/unpacked:$PATH
}
