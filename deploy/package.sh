#!/usr/bin/env bash
# Builds the packages of a release, with a file SHA256SUMS. Runs on Linux; needs neither root nor Docker.
#
#     bash deploy/package.sh [OPTION...] [PART...]
#
# Parts (default: all):
#     tarball   the program stead; on Linux also stead-connect, and both are static
#     deb       the programs and a systemd unit; only for Linux
#     image     a container image; only for Linux
#     sdks      an npm tarball, a wheel, and two crates
#
# Options:
#     --platform linux-amd64|linux-arm64|macos-arm64   default: this machine's
#     --profile dist|release|dev                       Cargo's profile; default: dist
#     --output DIRECTORY                               default: target/packages
#
# STEAD_BINARY names a program to package instead of building one. For Linux, stead-connect must be beside it.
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
    names=(stead)
    [ "$platform" = macos-arm64 ] || names+=(stead-connect)
    [[ $profile =~ ^(dist|release|dev)$ ]] || fail "unknown profile $profile; choose dist, release or dev" 2
    [ ${#parts[@]} -gt 0 ] || parts=("${possible[@]}")
    for part in "${parts[@]}"; do
        [[ " ${possible[*]} " == *" $part "* ]] || fail "there is no $part for $platform" 2
    done
}

# Sets `programs`, and `runtime_licenses` to the licenses of what the linker adds.
build_programs() {
    local tools=$target/packaging-tools linker_flags=() name features
    if ! cmp --silent "$packaging/requirements.txt" "$tools/requirements.txt"; then
        python3 -m venv --clear "$tools"
        "$tools/bin/pip" install --quiet --disable-pip-version-check --requirement "$packaging/requirements.txt"
        cp "$packaging/requirements.txt" "$tools"
    fi
    if command -v rustup >/dev/null; then rustup --quiet target add "$triple"; fi
    if [ "$platform" = macos-arm64 ]; then
        linker_flags=(-C "link-arg=-F$packaging/macos")
    else
        for name in cmake make perl; do need $name "it; librdkafka and OpenSSL are built with it"; done
        runtime_licenses=("$tools"/lib/python*/site-packages/ziglang/lib/libc/musl/COPYRIGHT)
    fi
    # One build for each program. Otherwise the libraries of stead would get the features that the connectors ask for.
    for name in "${names[@]}"; do
        features=()
        [ "$name" = stead ] || features=(--features vendored)
        # C compilers read the time. With that of each commit, Cargo would build most crates again.
        PATH=$tools/bin:$PATH SOURCE_DATE_EPOCH=0 cargo-zigbuild rustc --locked --package "$name" --bin "$name" \
            "${features[@]}" --profile "$profile" --target "$triple" -- "${linker_flags[@]}"
        programs+=("$target/$triple/${profile/dev/debug}/$name")
    done
}

check_program() {
    [ -f "$1" ] || fail "$1 is not a file"
    [[ $(od -An -tx1 -N20 "$1" | tr -d ' \n') =~ $header ]] || fail "$1 is not a program for $platform; see --platform"
}

install_programs() {
    local index
    for index in "${!names[@]}"; do install -D -m 755 "${programs[index]}" "$1/${names[index]}"; done
}

# The libraries that dynamically linked programs need, for the field Depends.
library_packages() {
    { ldd "${programs[@]}" 2>/dev/null || true; } |
        sed -nE 's/^\s*lib(c|ssl)\.so\.([0-9]+) .*/, lib\1\2/p; s/^\s*libgcc_s\.so.*/, libgcc-s1/p; s/^\s*libz\.so.*/, zlib1g/p' |
        sort -u | tr -d '\n'
}

make_tarball() {
    local name=stead-$version-$platform
    install_programs "$stage/$name"
    install -m 644 -t "$stage/$name" "${documents[@]}"
    [ "$platform" = macos-arm64 ] || install -D -m 644 -t "$stage/$name/systemd" deploy/systemd/*
    tar --create --directory "$stage" --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$SOURCE_DATE_EPOCH" "$name" |
        gzip --no-name "-$compression" >"$results/$name.tar.gz"
}

make_deb() {
    local tree=$stage/deb architecture=${platform#linux-} depends=passwd
    local unit=$tree/lib/systemd/system/stead.service
    install_programs "$tree/usr/bin"
    install -D -m 644 -t "$tree/etc/stead" "$packaging/debian/stead.toml"
    install -D -m 644 deploy/systemd/stead.toml "$tree/usr/share/doc/stead/examples/cluster.toml"
    install -m 644 -t "$tree/usr/share/doc/stead" "${documents[@]}"
    mv "$tree/usr/share/doc/stead/"{LICENSE,copyright}
    mkdir -p "${unit%/*}"
    # The lines before the first section are about an installation by hand.
    sed -n 's#/usr/local/bin/stead#/usr/bin/stead#; /^\[Unit\]/,$p' deploy/systemd/stead.service >"$unit"
    depends+=$(library_packages)
    install -D -m 755 -t "$tree/DEBIAN" "$packaging"/debian/{postinst,prerm,postrm}
    echo /etc/stead/stead.toml >"$tree/DEBIAN/conffiles"
    (cd "$tree" && find lib usr -type f | sort | xargs md5sum >DEBIAN/md5sums)
    sed -e "s/@VERSION@/${version/-/\~}/; s/@ARCHITECTURE@/$architecture/; s/@DEPENDS@/$depends/" \
        -e "s/@SIZE@/$(du -sk --apparent-size "$tree" | cut -f1)/" "$packaging/debian/control" >"$tree/DEBIAN/control"
    dpkg-deb --root-owner-group -Zgzip "-z$compression" --build "$tree" "$results/stead_${version}_$architecture.deb" >/dev/null
}

make_image() {
    # Not the certificates of this machine, which may include a company's own.
    local certificates=$target/packaging-certificates
    if ! cmp --silent "$packaging/certificates.txt" "$certificates/certificates.txt"; then
        rm -rf "$certificates"
        python3 -m pip install --quiet --disable-pip-version-check --root-user-action ignore --target "$certificates" \
            --requirement "$packaging/certificates.txt"
        cp "$packaging/certificates.txt" "$certificates"
    fi
    cp "$(find "$certificates" -name LICENSE)" "$stage/CERTIFICATES-LICENSE"
    python3 "$packaging/oci_image.py" "${programs[0]}" "$results/stead-$version-$platform.oci.tar" \
        --tag "stead:$version" --connect "${programs[1]}" --certificates "$certificates/certifi/cacert.pem" \
        "${documents[@]/#/--document=}" --document "$stage/CERTIFICATES-LICENSE"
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
programs=()
if [ -n "${STEAD_BINARY:-}" ]; then
    programs=("$(realpath -m "$STEAD_BINARY")")
    for name in "${names[@]:1}"; do programs+=("${programs[0]%/*}/$name"); done
fi
target=$(realpath -m "${CARGO_TARGET_DIR:-$root/target}")
cd "$root"
umask 022
export CARGO_TARGET_DIR=$target
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || date +%s)}
export SOURCE_DATE_EPOCH
version=$(sed -n '/^\[workspace.package\]/,/^$/s/^version = "\(.*\)"/\1/p' Cargo.toml)
compression=1
if [ ${#programs[@]} = 0 ] && [ "$profile" != dev ]; then compression=9; fi

# Nothing reaches the output directory unless all parts succeed.
stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT
results=$stage/results
mkdir -p "$results" "$output"

if wants tarball || wants deb || wants image; then
    runtime_licenses=()
    [ ${#programs[@]} -gt 0 ] || build_programs
    for program in "${programs[@]}"; do check_program "$program"; done
    python3 "$packaging/third_party_licenses.py" "$triple" "${names[@]/#/--program=}" \
        "${runtime_licenses[@]/#/--license=}" >"$stage/THIRD-PARTY-LICENSES"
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
