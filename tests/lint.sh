#!/usr/bin/env bash
# Runs the linters on all new files, and the type checkers on the new files that aren't tests or are in tests/connectors.
#
#     bash tests/lint.sh            # all new files
#     bash tests/lint.sh FILE...    # these files, named from the repository's root
#
# A file is new unless tests/lint/exempt.txt lists it. The tools are installed into target/lint.
# tests/run.sh runs clippy on the main workspace and the samples; this script adds new guests of tests.
set -euo pipefail
cd "$(dirname "$0")/.."
root=$PWD
tools=$root/target/lint
exempt=$root/tests/lint/exempt.txt
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

install_tools() {
    mkdir -p "$tools"
    if ! cmp --silent tests/lint/requirements.txt "$tools/python/requirements.txt"; then
        python3 -m venv --clear "$tools/python"
        "$tools/python/bin/pip" install --quiet --disable-pip-version-check --no-compile \
            --requirement tests/lint/requirements.txt
        cp tests/lint/requirements.txt "$tools/python"
    fi
    if ! cmp --silent tests/lint/package.json "$tools/node_modules/installed.json"; then
        cp tests/lint/package.json "$tools"
        npm install --prefix "$tools" --loglevel error --no-audit --no-fund --no-package-lock --ignore-scripts
        cp tests/lint/package.json "$tools/node_modules/installed.json"
    fi
    cp tests/lint/eslint.config.mjs "$tools"
    PATH=$tools/python/bin:$tools/node_modules/.bin:$PATH
}

# The files of a checkout, with those that aren't committed yet, or of an unpacked archive.
all_files() {
    if [ -e .git ]; then
        git ls-files --cached --others --exclude-standard
    else
        find . \( -name target -o -name node_modules \) -prune -o -type f -print | cut -c3-
    fi
}

# Prints the new files. Programs without an extension go by their first line.
new_files() {
    local file
    while read -r file; do
        [ -f "$file" ] || continue
        if [[ ${file##*/} != *.* ]] && head -n 1 "$file" | grep -qE '^#!.*\b(ba)?sh\b'; then
            echo "$file" >>"$scratch/scripts"
        fi
        echo "$file"
    done < <(grep -vxFf "$exempt" "$scratch/files" | sort -u)
}

named() { grep -E "$1" "$scratch/new" || true; }
sources() { named "$1" | grep -vE '(^|/)tests/|(^|/)test_[^/]*$|[._]test\.[^/]*$' || true; }

# `check NAME COMMAND...` runs the command on the files that standard input names, if there are any.
check() {
    local name=$1 files
    shift
    mapfile -t files
    [ ${#files[@]} -gt 0 ] || return 0
    echo "$name: ${#files[@]} files"
    "$@" "${files[@]}" </dev/null || echo "$name" >>"$scratch/failed"
}

each() {
    local command=$1 file status=0
    shift
    for file; do "$command" "$file" || status=1; done
    return $status
}

# Runs a tool that also reads the rest of a package or the imports. Its findings in exempt files don't count.
# `prefix` is the directory to which the tool's paths are relative.
without_exempt() {
    local prefix=$1 output
    shift
    output=$("$@" 2>&1) && return
    awk -v prefix="$prefix" '
        NR == FNR { exempt[$0]; next }
        /^#/ { next }
        /^[^ \t]/ { path = $0; sub(/^(\.\/)?/, prefix, path); sub(/[:(].*/, "", path); hidden = path in exempt }
        !hidden { print; found = 1 }
        END { exit found }' "$exempt" - <<<"$output"
}

mypy_files() { mypy --config-file tests/lint/mypy.ini --cache-dir "$tools/mypy" --no-error-summary "$@"; }

tsc_files() {
    node - "$tools/tsconfig.json" "$@" <<'END'
const [, , config, ...files] = process.argv;
const sdk = '../../guest-sdk/js/src';
const compilerOptions = {
  target: 'es2023', module: 'preserve', strict: true, noEmit: true, checkJs: true, skipLibCheck: true, types: ['node'],
  paths: { 'stead-sdk': [`${sdk}/index.d.ts`], 'stead-sdk/*': [`${sdk}/*.d.ts`], '*': ['./node_modules/*'] },
};
require('fs').writeFileSync(config, JSON.stringify({ compilerOptions, files: files.map((file) => `../../${file}`) }));
END
    without_exempt "" tsc --pretty false --project "$tools/tsconfig.json"
}

# The SDK and entities are built for WebAssembly. An entity has no module, so it gets one as in `stead new`.
vet_file() (
    directory=$(dirname "$1")
    cd "$directory"
    module=$(go env GOMOD)
    if [[ $module != "$root"/* ]]; then
        module=$(mktemp -d -p "$scratch")
        cp ./*.go "$module"
        cd "$module"
        printf 'module entity\ngo 1.24\nrequire stead v0.1.0\nreplace stead => %s\n' "$root/guest-sdk/go" >go.mod
        export GOOS=wasip1 GOARCH=wasm
    elif [ "$module" = "$root/guest-sdk/go/go.mod" ]; then
        export GOOS=wasip1 GOARCH=wasm
    fi
    without_exempt "$directory/" go vet .
)

clippy_guest() {
    cargo clippy --manifest-path "$1" --target wasm32-wasip2 --target-dir target/guests --no-deps -- --deny warnings
}

for file; do
    [ -f "$file" ] || { echo "tests/lint.sh: $file is not a file; name it from the repository's root" >&2; exit 2; }
done
install_tools
if [ $# -gt 0 ]; then printf '%s\n' "${@#./}"; else all_files; fi >"$scratch/files"
touch "$scratch/scripts"
new_files >"$scratch/new"

javascript='\.[cm]?[jt]s$'
{ named '\.sh$'; cat "$scratch/scripts"; } | check shellcheck shellcheck --external-sources
named '\.pyi?$' | check ruff ruff check --quiet --no-cache --config tests/lint/ruff.toml
# Scripts in different directories may have the same name, so mypy gets one file at a time.
sources '\.pyi?$' | check mypy each mypy_files
named '^tests/connectors/.*\.py$' | check "mypy of tests/connectors" mypy_files
named "$javascript" | check eslint eslint --max-warnings 0 --config "$tools/eslint.config.mjs"
sources "$javascript" | check tsc tsc_files
named '\.go$' | check "go vet" each vet_file
named '^tests/guests/.*/Cargo\.toml$' | check clippy each clippy_guest

if [ -e "$scratch/failed" ]; then
    echo "tests/lint.sh: see the findings above, of: $(paste -sd ' ' "$scratch/failed")" >&2
    exit 1
fi
