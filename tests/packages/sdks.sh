#!/usr/bin/env bash
# New projects work with the SDKs' packages instead of their copies.
# shellcheck source=tests/packages/common.sh
source "$(dirname "$0")/common.sh"

unpack_tarball "$architecture"
for language in js python rust; do
    stead new packaged --lang $language --path $language
    rm -r $language/vendor
done

(
    cd js
    npm install --no-audit --no-fund "$packages"/stead-sdk-*.tgz
    npm test
    npm run build
    [ -s build/entity.wasm ]
)
(
    cd python
    python3 -m venv --without-pip .venv
    python3 -m pip --python .venv/bin/python install --quiet --no-compile "$packages"/stead_sdk-*.whl
    .venv/bin/python -m unittest test_entity
    .venv/bin/python -c 'import importlib.resources, stead.build; (importlib.resources.files("stead") / "entity.wit").read_text()'
)
(
    cd rust
    mkdir vendor
    for crate in "$packages"/*.crate; do tar --extract --file "$crate" --directory vendor; done
    sed -i 's#^stead-sdk = .*#stead-sdk = "*"#' Cargo.toml
    cat >>Cargo.toml <<END
[patch.crates-io]
stead-sdk.path = "$(echo vendor/stead-sdk-[0-9]*)"
stead-sdk-macros.path = "$(echo vendor/stead-sdk-macros-*)"
END
    # With the versions and the target directory of the samples, the dependencies are built only once.
    cp "$checkout/samples/Cargo.lock" .
    export CARGO_TARGET_DIR=$checkout/target/guests
    stead test --build-command 'cargo build --release --target wasm32-wasip2'
)
