#!/usr/bin/env bash
# Measures the throughput of Stead, of Apache Pekko with PostgreSQL, and of an HTTP server without
# entities and disk, in turns. BENCHMARKS.md has the results.
#
#     bash benchmarks/comparison/run.sh                      two rounds, about 15 minutes after the build
#     ROUNDS=1 bash benchmarks/comparison/run.sh stead-one   one part: stead-one, stead-three, pekko-one,
#                                                       pekko-three or axum
#     NO_BUILD=1 bash benchmarks/comparison/run.sh           uses the programs in target/release
#
# Needs curl and wrk; for Pekko also a JDK 17, Maven, PostgreSQL, unzip, and root to run PostgreSQL as its
# own user. Debian: apt-get install curl wrk openjdk-17-jdk-headless maven postgresql unzip
set -euo pipefail
cd "$(dirname "$0")/../.."
here=$PWD/benchmarks/comparison
export POSTGRES_PORT=25432

scratch=$(mktemp -d)
chmod 755 "$scratch" # PostgreSQL's user must reach its directory.
processes=()
postgres=
stop() {
    for process in ${processes[@]+"${processes[@]}"}; do
        kill "$process" 2>/dev/null || true
        wait "$process" 2>/dev/null || true
    done
    processes=()
}
stop_all() {
    stop
    if [[ -n $postgres ]]; then
        kill -INT "$postgres" 2>/dev/null || true
        wait "$postgres" || true
    fi
    rm -rf "$scratch"
}
trap stop_all EXIT

for port in 8080 8081; do
    if (: </dev/tcp/127.0.0.1/$port) 2>/dev/null; then
        echo "port $port is in use; stop that process first" >&2
        exit 1
    fi
done

# `wait_for URL`: until an increment succeeds.
wait_for() {
    for _ in $(seq 240); do
        if curl --silent --fail --max-time 9 --header 'content-type: application/json' \
            --data '{"by":1}' "$1/entities/counter/first/increment" >"$scratch/response" 2>&1; then
            return
        fi
        sleep 0.5
    done
    echo "no response from $1; logs:" >&2
    tail -n 20 "$scratch"/*.log >&2
    exit 1
}

# `measure NAME URL CONNECTIONS COUNTERS SECONDS`: prints a line with the throughput and latency.
measure() {
    wrk -t1 -c"$3" -d"$5s" --latency -s "$here/increment.lua" "$2" -- "$4" >"$scratch/wrk"
    awk -v name="$1" -v connections="$3" -v counters="$4" '
        $1 == "Requests/sec:" { rate = $2 }
        $1 == "50%" { p50 = $2 }
        $1 == "99%" { p99 = $2 }
        /Non-2xx|Socket errors/ { errors = errors " " $0 }
        END {
            printf "%-12s %4d connections %6d counters %9.0f/s   p50 %8s   p99 %8s%s\n",
                name, connections, counters, rate, p50, p99, errors
        }' "$scratch/wrk"
}

# `measure_all NAME URL WARM-UP-SECONDS`
measure_all() {
    measure "$1" "$2" 256 10000 "$3" >"$scratch/warm-up"
    measure "$1" "$2" 1 10000 8
    measure "$1" "$2" 64 10000 8
    measure "$1" "$2" 256 10000 8
    measure "$1" "$2" 64 1 8
}

build_stead() {
    rustup --quiet target add wasm32-wasip2
    [[ -n ${NO_BUILD:-} ]] ||
        cargo build --release --locked --quiet --package stead --bins --package stead-benchmarks --example echo_server
    stead=$PWD/target/release/stead
    (cd "$scratch" && "$stead" new counter >/dev/null)
    (cd "$scratch/counter" && cargo build --release --quiet --target wasm32-wasip2)
}

# `measure_stead NAME COMMAND...`: the command starts the node or nodes. Its output says when they are ready.
measure_stead() {
    rm -rf "$scratch/data"
    "${@:2}" --data "$scratch/data" >"$scratch/stead.log" 2>&1 &
    processes=($!)
    for _ in $(seq 240); do
        grep --quiet 'ready' "$scratch/stead.log" && break
        sleep 0.5
    done
    (cd "$scratch/counter" && "$stead" deploy >/dev/null)
    wait_for http://127.0.0.1:8080
    measure_all "$1" http://127.0.0.1:8080 8
    stop
}

measure_axum() {
    target/release/examples/echo_server &
    processes=($!)
    wait_for http://127.0.0.1:8080
    measure_all axum http://127.0.0.1:8080 2
    stop
}

build_pekko() {
    local programs
    programs=$(dirname "$(find /usr/lib/postgresql -name initdb | sort | tail -n 1)")
    mvn --quiet --batch-mode --file "$here/pekko/pom.xml" -Ddirectory="$scratch/build" \
        compile dependency:build-classpath -Dmdep.outputFile="$scratch/dependencies"
    classpath=$scratch/build/classes:$(cat "$scratch/dependencies")
    install --directory --owner postgres "$scratch/postgres"
    runuser --user postgres -- "$programs/initdb" --auth trust --username postgres \
        "$scratch/postgres" >/dev/null
    # `setpriv` becomes PostgreSQL, so that `$!` is PostgreSQL's process id.
    setpriv --reuid postgres --regid postgres --clear-groups "$programs/postgres" \
        -D "$scratch/postgres" -p "$POSTGRES_PORT" -k "$scratch/postgres" -h 127.0.0.1 \
        >"$scratch/postgres.log" 2>&1 &
    postgres=$!
    sql() { psql --quiet --host 127.0.0.1 --port "$POSTGRES_PORT" --username postgres "$@"; }
    for _ in $(seq 100); do
        sql --command 'select 1' >/dev/null 2>&1 && break
        sleep 0.3
    done
    unzip -q -o "$(tr : '\n' <"$scratch/dependencies" | grep persistence-jdbc)" \
        schema/postgres/postgres-create-schema.sql -d "$scratch"
}

# `measure_pekko NAME NODES WARM-UP-SECONDS`
measure_pekko() {
    sql --command 'drop schema public cascade; create schema public' 2>/dev/null
    sql --file "$scratch/schema/postgres/postgres-create-schema.sql" >/dev/null
    for node in $(seq "$2"); do
        PEKKO_PORT=2552$node HTTP_PORT=2808$node java -Xmx1g -cp "$classpath" Counter \
            >"$scratch/pekko-$node.log" 2>&1 &
        processes+=($!)
    done
    for node in $(seq "$2"); do wait_for "http://127.0.0.1:2808$node"; done
    measure_all "$1" http://127.0.0.1:28081 "$3"
    stop
}

[[ $# -gt 0 ]] || set -- stead-one pekko-one axum stead-three pekko-three
build_stead
[[ "$*" != *pekko* ]] || build_pekko
for _ in $(seq "${ROUNDS:-2}"); do
    for part; do
        case $part in
            stead-one) measure_stead "$part" "$stead" node ;;
            stead-three) measure_stead "$part" "$stead" up --nodes 3 --json ;;
            pekko-one) measure_pekko "$part" 1 40 ;;
            # Three JVMs compile on the same cores, and need two minutes to reach their full speed.
            pekko-three) measure_pekko "$part" 3 120 ;;
            axum) measure_axum ;;
            *) echo "unknown part: $part" >&2; exit 2 ;;
        esac
    done
done
