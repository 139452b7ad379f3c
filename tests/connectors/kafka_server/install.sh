#!/usr/bin/env bash
# Installs Kafka's server and tools from Maven Central into target/kafka, and compiles Client.java.
# Needs a JDK 17 or later and Maven. Does nothing if the installation is up to date.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
target=$here/../../../target/kafka
for program in javac mvn; do
    command -v $program >/dev/null || { echo "$program is missing; the tests of Kafka need a JDK and Maven" >&2; exit 1; }
done
if ! cmp --silent "$here/pom.xml" "$target/pom.xml"; then
    rm -rf "$target"
    mvn --quiet --batch-mode --file "$here/pom.xml" -DoutputDirectory="$target/libs" \
        org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies
    cp "$here/pom.xml" "$target"
fi
if ! cmp --silent "$here/Client.java" "$target/Client.java"; then
    javac -proc:none -classpath "$target/libs/*" -d "$target/classes" "$here/Client.java"
    cp "$here/Client.java" "$target"
fi
