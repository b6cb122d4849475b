# shellcheck shell=sh
# Builds a program from another commit of the repository around the working directory, and prints its path.
# The arguments: the release, the program, the cache or nothing, and `--release` or nothing.
set -e
release=$1 program=$2 cache=$3 profile=$4

fail() { printf '%s\n' "$@" >&2; exit 1; }

# A hook of git sets these. They would direct the checkout to the repository of the user.
unset GIT_DIR GIT_WORK_TREE GIT_INDEX_FILE GIT_COMMON_DIR GIT_OBJECT_DIRECTORY
top=$(git rev-parse --show-toplevel)
below=$(git rev-parse --show-prefix)
resolve() { git rev-parse --verify --quiet "$1^{commit}"; }
# A clone has most branches only below `origin`.
if ! commit=$(resolve "$release" || resolve "origin/$release"); then
    missing="there is no tag, branch or commit \`$release\`"
    test "$(git rev-parse --is-shallow-repository)" = true || fail "$missing"
    fail "$missing" "this clone is shallow: run \`git fetch --unshallow --tags\`, or set \`fetch-depth: 0\` for actions/checkout"
fi

# Git and cargo search upwards, so the checkout is outside the repository. Another user must not choose what runs.
private=${XDG_CACHE_HOME:-$HOME/.cache}/peer-releases
if ! { (umask 077; mkdir -p "$private") && test "$(stat -c '%u %a' "$private")" = "$(id -u) 700"; } 2>/dev/null; then
    test -n "$cache" || fail "\`$private\` is not a private directory of this user: set XDG_CACHE_HOME"
    private=$cache
fi
cache=${cache:-$private}

digest() { printf '%s\n' "$@" | sha256sum | cut -c -12; }
folder=$cache/$commit-$(digest "$below" "$profile" "$CARGO_BUILD_TARGET" "$RUSTFLAGS" "$CARGO_ENCODED_RUSTFLAGS")
work=$private/checkout-$(digest "$cache")

# Creates the directory for the checkout, in place of the one that a killed build has left. Needs the lock `$work.lock`.
# Proof of ownership: the directory is no link, and has the mark for its own name. If another has the name, the
# checkout gets a longer one.
create_work_directory() {
    if test ! -L "$work" && test -f "$work/.peer.${work##*/}"; then rm -rf "$work"; fi
    if test -e "$work" || test -L "$work"; then
        work=$work-new
        create_work_directory
    else
        mkdir "$work"
        touch "$work/.peer.${work##*/}"
    fi
}

# Links what is around the repository around its checkout, for `path = "../sibling"` and for cargo's configuration.
link_surroundings() {
    inner=$top
    mkdir -p "$work$top"
    while test -n "$inner"; do
        outer=${inner%/*}
        # Fails for the one name that exists, and for a directory that cannot be listed.
        ln -s "$outer"/* "$work$outer/" 2>/dev/null || true
        # Cargo would read a file twice that it finds by itself.
        case $work in "$outer"/*) ;; *)
            test "$outer/.cargo" = "${CARGO_HOME:-$HOME/.cargo}" || ln -s "$outer/.cargo" "$work$outer/" ;;
        esac
        inner=$outer
    done
}

# Checks out the commit $2 of the repository $1 in $3. `git worktree` would register the checkout in that repository.
check_out() (
    cd "$1"
    # Makes a partial clone fetch the files.
    git archive "$2" >/dev/null
    objects=$(realpath "$(git rev-parse --git-path objects)")
    # `git clone` refuses the repository of another user, even if `safe.directory` names its work tree.
    GIT_DEFAULT_HASH=$(git rev-parse --show-object-format) git init --quiet --template= "$3"
    printf '%s\n' "$objects" >"$3/.git/objects/info/alternates"
    shallow=$(git rev-parse --git-path shallow)
    test ! -f "$shallow" || cp "$shallow" "$3/.git/shallow"
    git for-each-ref --format='create %(refname) %(objectname)' refs/tags | git -C "$3" update-ref --stdin
    # Relative URLs of submodules start there.
    git -C "$3" remote add origin "$(git remote get-url origin 2>/dev/null || pwd)"
    cd "$3"
    git -c core.hooksPath=/dev/null checkout --quiet --detach "$2"
    git -c core.quotePath=false ls-files --stage | grep ^160000 | while read -r _ pinned _ path; do
        if test -e "$1/$path/.git" && git -C "$1/$path" cat-file -e "$pinned" 2>/dev/null; then
            check_out "$1/$path" "$pinned" "$3/$path"
        else
            # The program may not need it.
            git submodule --quiet update --init --recursive -- "$path" || echo "cannot fetch the submodule \`$path\`"
        fi </dev/null
    done
)

# Builds the program in the package of the test, or else in the nearest workspace that has it.
build() {
    package=$work$top/${below%/}
    package=${package%/}
    while test "$package" != "$work${top%/*}"; do
        for selection in '' --workspace; do
            test -f "$package/Cargo.toml" || break
            cd "$package"
            # A compiler cache may stay as a daemon, and must not hold the lock.
            "${CARGO:-cargo}" build --quiet --bin "$program" --target-dir "$cache/target" ${selection:+"$selection"} \
                ${profile:+"$profile"} --message-format=json-render-diagnostics >"$folder/.json" 2>"$folder/.log" 8>&- 9>&- && return
            grep -q 'no bin target named' "$folder/.log" || fail "$(cat "$folder/.log")"
        done
        package=${package%/*}
    done
    fail "no package of this release has a binary \`$program\`"
}

if ! test -x "$folder/$program"; then
    mkdir -p "$folder"
    exec 9>>"$cache/lock"
    flock 9
    # Machines with a shared home can have the same path of the cache.
    exec 8>>"$work.lock"
    flock 8
fi
if ! test -x "$folder/$program"; then
    create_work_directory
    trap 'rm -rf "$work"' EXIT
    link_surroundings
    check_out "$top" "$commit" "$work$top" >&2
    # Settings of this machine that are not committed.
    git -C "$top" ls-files --others -- .cargo/config.toml "$below.cargo/config.toml" | while read -r file; do
        test -e "$work$top/$file" || install -D -m 600 "$top/$file" "$work$top/$file"
    done
    # Cargo compares these times with those of the previous release, which may be on another file system.
    touch "$folder"
    find "$work$top" -type f -exec touch -r "$folder" {} +
    # In the user's `build.build-dir`, this release would take the place of the current one.
    export CARGO_BUILD_BUILD_DIR="$cache/target"
    build
    built=$(sed -nE '/"executable":"/ { s/.*"executable":"(([^"\\]|\\.)*)".*/\1/; s/\\(.)/\1/g; p; }' "$folder/.json")
    test -f "$built" || fail "cargo has not built exactly one \`$program\`:" "$built"
    cp "$built" "$folder/.new"
    mv "$folder/.new" "$folder/$program"
fi
printf '%s\n' "$folder/$program"
