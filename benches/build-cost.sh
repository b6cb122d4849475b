#!/bin/bash
# Prints what `peer` adds to a clean `cargo test --no-run`, and to the rebuild after an edit of the test.
# benches/build-cost.sh [ROUNDS [REVISION]]
#
# Every clean build starts from an empty target folder, and the variants take turns. The figures are medians. With a git
# REVISION, its default features and its feature `node` are measured, too. VARIANTS selects some of the variants.
set -euo pipefail
root=$(cd "$(dirname "$0")/.." && pwd)
rounds=${1:-1} revision=${2:-}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
unset CARGO_TARGET_DIR
# Cargo builds packages of a path incrementally, those of a registry never: users have the latter.
export CARGO_INCREMENTAL=0
variants=()

# scratch NAME MANIFEST TEST: a package with tokio, serde, these further lines of its manifest, and one test.
scratch() {
    variants+=("$1")
    mkdir -p "$work/$1/src" "$work/$1/tests"
    : >"$work/$1/src/lib.rs"
    echo "$3" >"$work/$1/tests/one.rs"
    cat >"$work/$1/Cargo.toml" <<EOF
package = { name = "scratch", version = "0.1.0", edition = "2024" }
[workspace]
[dependencies]
serde = { version = "1", features = ["derive"] }
tokio = { version = "1", default-features = false, features = ["rt", "net", "macros"] }
$2
EOF
    # The versions of this repository; cargo drops what the package does not use.
    cp "$root/Cargo.lock" "$work/$1/Cargo.lock"
    (cd "$work/$1" && cargo fetch --quiet)
}

sum='fn sum(values: Vec<u64>) -> u64 { values.iter().sum() }'
plain="$sum #[tokio::test] async fn adds_up() { assert_eq!(sum(vec![1, 2, 3]), 6); }"
cluster="#[peer::remote] $sum
#[peer::peer_test(nodes = 2)]
async fn adds_up(nodes: peer::Nodes) -> peer::Result {
    assert_eq!(nodes[0].call(sum, (vec![1, 2, 3],)).await?, 6);
    Ok(())
}"
# The setting that the book recommends.
profile=$(awk '/^\[profile.dev.package\]/ { code = 1 } /^```/ { code = 0 } code' "$root/docs/src/settings.md")

scratch floor "" "$plain"
scratch peer-node "peer-node.path = '$root/peer-node'" "#[peer_node::remote] $plain"
scratch node "peer = { path = '$root', default-features = false, features = ['node'] }" "#[peer::remote] $plain"
scratch test "peer = { path = '$root', default-features = false, features = ['test'] }" "$cluster"
scratch default "peer.path = '$root'" "$cluster"
scratch servers "peer = { path = '$root', features = ['servers'] }" "$cluster"
scratch profile "peer.path = '$root'"$'\n'"$profile" "$cluster"
if [ -n "$revision" ]; then
    mkdir "$work/old"
    git -C "$root" archive "$revision" | tar -x -C "$work/old"
    scratch old-node "peer = { path = '$work/old', default-features = false, features = ['node'] }" "#[peer::remote] $plain"
    scratch old-default "peer.path = '$work/old'" "$cluster"
fi
[ -z "${VARIANTS:-}" ] || read -ra variants <<<"$VARIANTS"

# build VARIANT KIND: builds the test, and records the CPU seconds and the wall seconds.
build() {
    local TIMEFORMAT='%U %S %R'
    cd "$work/$1"
    { time cargo test --no-run --quiet --test one 2>"$work/log"; } 2>"$work/time" || { cat "$work/log" && exit 1; }
    awk '{ print $1 + $2 }' "$work/time" >>"$work/$1/$2.cpu"
    awk '{ print $3 }' "$work/time" >>"$work/$1/$2.wall"
}

median() {
    sort -n "$1" | awk '{ all[NR] = $1 } END { print all[int((NR + 1) / 2)] }'
}

for ((round = 1; round <= rounds; round++)); do
    for variant in "${variants[@]}"; do
        build "$variant" clean
        for edit in 1 2 3; do
            echo "// edit $edit" >>tests/one.rs
            build "$variant" edit
        done
        rm -rf target
    done
done

printf '%-12s %10s %10s %10s %10s %7s\n' variant 'clean CPU' 'clean wall' 'edit CPU' 'edit wall' crates
for variant in "${variants[@]}"; do
    cd "$work/$variant"
    crates=$(cargo tree --edges normal,build --prefix none --format '{lib}' | awk 'NF { print $1 }' | sort -u | grep -vc '^scratch$')
    printf '%-12s %10.1f %10.1f %10.2f %10.2f %7d\n' "$variant" "$(median clean.cpu)" "$(median clean.wall)" \
        "$(median edit.cpu)" "$(median edit.wall)" "$crates"
done
