#!/usr/bin/env bash
# Builds the packages of a release, with a file SHA256SUMS. Runs on Linux; needs neither root nor Docker.
#
#     bash deploy/package.sh [OPTION...] [PART...]
#
# Parts (default: all):
#     tarball   the program, which is static on Linux
#     deb       the program and its systemd unit; only for Linux
#     image     a container image; only for Linux
#     sdks      an npm tarball, a wheel, and two crates
#
# Options:
#     --platform linux-amd64|linux-arm64|macos-arm64   default: this machine's
#     --profile dist|release|dev                       Cargo's profile; default: dist
#     --output DIRECTORY                               default: target/packages
#
# STEAD_BINARY names a program to package instead of building one.
set -euo pipefail
root=$(cd "$(dirname "$0")/.." && pwd)
packaging=$root/deploy/packaging

fail() { printf 'deploy/package.sh: %s\n' "$1" >&2; exit "${2:-1}"; }
need() { command -v "$1" >/dev/null || fail "$1 is missing; install $2"; }
wants() { [[ " ${parts[*]} " == *" $1 "* ]]; }

parse_arguments() {
    platform=linux-$(uname -m | sed 's/x86_64/amd64/; s/aarch64/arm64/')
    profile=dist output=$root/target/packages parts=()
    while [ $# -gt 0 ]; do
        case $1 in
            --platform | --profile | --output)
                [ -n "${2:-}" ] || fail "$1 needs a value" 2
                printf -v "${1#--}" %s "$2"
                shift ;;
            tarball | deb | image | sdks) parts+=("$1") ;;
            -h | --help) sed -n '2,/^set /s/^# \?//p' "$0"; exit ;;
            *) fail "unknown argument $1; see --help" 2 ;;
        esac
        shift
    done
    # `header` is the start of a program for the platform, in hexadecimal.
    case $platform in
        linux-amd64) triple=x86_64-unknown-linux-musl header='^7f454c46.{28}3e00' possible=(tarball deb image sdks) ;;
        linux-arm64) triple=aarch64-unknown-linux-musl header='^7f454c46.{28}b700' possible=(tarball deb image sdks) ;;
        macos-arm64) triple=aarch64-apple-darwin header='^cffaedfe0c000001' possible=(tarball sdks) ;;
        *) fail "unknown platform $platform; choose linux-amd64, linux-arm64 or macos-arm64" 2 ;;
    esac
    [[ $profile =~ ^(dist|release|dev)$ ]] || fail "unknown profile $profile; choose dist, release or dev" 2
    [ ${#parts[@]} -gt 0 ] || parts=("${possible[@]}")
    for part in "${parts[@]}"; do
        [[ " ${possible[*]} " == *" $part "* ]] || fail "there is no $part for $platform" 2
    done
}

# Sets `program`, and `runtime_licenses` to the licenses of what the linker adds.
build_program() {
    local tools=$target/packaging-tools linker_flags=()
    if ! cmp --silent "$packaging/requirements.txt" "$tools/requirements.txt"; then
        python3 -m venv --clear "$tools"
        "$tools/bin/pip" install --quiet --disable-pip-version-check --requirement "$packaging/requirements.txt"
        cp "$packaging/requirements.txt" "$tools"
    fi
    if command -v rustup >/dev/null; then rustup --quiet target add "$triple"; fi
    if [ "$platform" = macos-arm64 ]; then
        linker_flags=(-C "link-arg=-F$packaging/macos")
    else
        runtime_licenses=("$tools"/lib/python*/site-packages/ziglang/lib/libc/musl/COPYRIGHT)
    fi
    # C compilers read the time. With that of each commit, Cargo would build most crates again.
    PATH=$tools/bin:$PATH SOURCE_DATE_EPOCH=0 cargo-zigbuild rustc --locked --package stead --bin stead \
        --profile "$profile" --target "$triple" -- "${linker_flags[@]}"
    program=$target/$triple/${profile/dev/debug}/stead
}

check_program() {
    [ -f "$program" ] || fail "$program is not a file"
    [[ $(od -An -tx1 -N20 "$program" | tr -d ' \n') =~ $header ]] ||
        fail "$program is not a program for $platform; see --platform"
}

make_tarball() {
    local name=stead-$version-$platform
    install -D -m 755 "$program" "$stage/$name/stead"
    install -m 644 -t "$stage/$name" "${documents[@]}"
    [ "$platform" = macos-arm64 ] || install -D -m 644 -t "$stage/$name/systemd" deploy/systemd/*
    tar --create --directory "$stage" --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$SOURCE_DATE_EPOCH" "$name" |
        gzip --no-name "-$compression" >"$results/$name.tar.gz"
}

make_deb() {
    local tree=$stage/deb architecture=${platform#linux-} depends=passwd
    local unit=$tree/lib/systemd/system/stead.service
    install -D -m 755 "$program" "$tree/usr/bin/stead"
    install -D -m 644 -t "$tree/etc/stead" "$packaging/debian/stead.toml"
    install -D -m 644 deploy/systemd/stead.toml "$tree/usr/share/doc/stead/examples/cluster.toml"
    install -m 644 -t "$tree/usr/share/doc/stead" "${documents[@]}"
    mv "$tree/usr/share/doc/stead/"{LICENSE,copyright}
    mkdir -p "${unit%/*}"
    # The lines before the first section are about an installation by hand.
    sed -n 's#/usr/local/bin/stead#/usr/bin/stead#; /^\[Unit\]/,$p' deploy/systemd/stead.service >"$unit"
    if ldd "$program" >/dev/null 2>&1; then depends+=", libc6, libgcc-s1"; fi
    install -D -m 755 -t "$tree/DEBIAN" "$packaging"/debian/{postinst,prerm,postrm}
    echo /etc/stead/stead.toml >"$tree/DEBIAN/conffiles"
    (cd "$tree" && find lib usr -type f | sort | xargs md5sum >DEBIAN/md5sums)
    sed -e "s/@VERSION@/${version/-/\~}/; s/@ARCHITECTURE@/$architecture/; s/@DEPENDS@/$depends/" \
        -e "s/@SIZE@/$(du -sk --apparent-size "$tree" | cut -f1)/" "$packaging/debian/control" >"$tree/DEBIAN/control"
    dpkg-deb --root-owner-group -Zgzip "-z$compression" --build "$tree" "$results/stead_${version}_$architecture.deb" >/dev/null
}

make_image() {
    python3 "$packaging/oci_image.py" "$program" "$results/stead-$version-$platform.oci.tar" \
        --tag "stead:$version" "${documents[@]/#/--document=}"
}

make_sdks() {
    for language in js python; do
        cp -r "guest-sdk/$language" "$stage"
        cp LICENSE "$stage/$language"
    done
    (cd "$stage/js" && npm pack --silent --pack-destination "$results" >/dev/null)
    python3 -m pip wheel --quiet --disable-pip-version-check --no-deps --wheel-dir "$results" "$stage/python"
    cargo package --quiet --no-verify --allow-dirty --target-dir "$stage" --package stead-sdk --package stead-sdk-macros
    cp "$stage"/package/*.crate "$results"
}

parse_arguments "$@"
[ "$(uname)" = Linux ] || fail "packages are built on Linux; on this machine, use \`cargo install\`"
need cargo "Rust from https://rustup.rs"
need python3 "Python 3.11 or later, with venv and pip"
if wants deb; then need dpkg-deb "dpkg, or leave out the part deb"; fi
if wants sdks; then need npm "Node.js with npm, or leave out the part sdks"; fi
output=$(realpath -m "$output")
program=${STEAD_BINARY:+$(realpath -m "$STEAD_BINARY")}
target=$(realpath -m "${CARGO_TARGET_DIR:-$root/target}")
cd "$root"
umask 022
export CARGO_TARGET_DIR=$target
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || date +%s)}
export SOURCE_DATE_EPOCH
version=$(sed -n '/^\[workspace.package\]/,/^$/s/^version = "\(.*\)"/\1/p' Cargo.toml)
compression=1
if [ -z "$program" ] && [ "$profile" != dev ]; then compression=9; fi

# Nothing reaches the output directory unless all parts succeed.
stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT
results=$stage/results
mkdir -p "$results" "$output"

if wants tarball || wants deb || wants image; then
    runtime_licenses=()
    [ -n "$program" ] || build_program
    check_program
    python3 "$packaging/third_party_licenses.py" "$triple" "${runtime_licenses[@]}" >"$stage/THIRD-PARTY-LICENSES"
    documents=(LICENSE "$stage/THIRD-PARTY-LICENSES")
fi
if wants tarball; then make_tarball; fi
if wants deb; then make_deb; fi
if wants image; then make_image; fi
if wants sdks; then make_sdks; fi

for file in "$results"/*; do
    install -m 644 "$file" "$output"
    echo "$output/${file##*/}"
done
# The sums include the packages of earlier runs, which may be for other platforms.
(cd "$output" && find . -maxdepth 1 -type f -name 'stead[-_]*' -printf '%P\0' | sort -z | xargs -0 sha256sum >SHA256SUMS)
echo "$output/SHA256SUMS"
