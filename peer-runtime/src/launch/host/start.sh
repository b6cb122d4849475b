# Runs on a host. Starts the relay from the cache of executables, and fills that cache first.
# `launch/host.rs` replaces each @NAME@ and joins the lines, so that any login shell can pass the script on. So each
# command ends with a semicolon, and there are no single quotes.
cache=${XDG_CACHE_HOME:-${HOME:-/tmp}/.cache}/peer;
# A user may have no home, as in a pod with a read-only root.
test -n "$XDG_CACHE_HOME" || (umask 077; mkdir -p "$cache") 2>/dev/null || cache=${TMPDIR:-/tmp}/peer-cache-$(id -u);
build=$cache/@BUILD@;
(umask 077; mkdir -p "$build") || exit 126;
# `stat` follows no link, which another user could change.
test "$(stat -c %u "$cache")" = "$(id -u)" && test -O "$build" || { echo "another user owns $cache" >&2; exit 126; };
touch "$build";

unpack() { if test "$1" = zstd; then zstd -dc; else cat; fi; };

# Fills a folder. The executable comes last, so a folder that has it is complete. Each file has its own request, since
# `head` may read more than it prints.
fetch() (
    test -s "$1/@EXECUTABLE@" && exit;
    umask 077;
    # The newest eight builds stay, and so does a build that runs.
    ls -t "$cache" | grep -E "^[0-9a-f]{32}$" | tail -n +9 | while read -r old; do
        grep -qs "/$old/" /proc/[0-9]*/maps || rm -rf "$cache/$old";
    done;
    mkdir -p "$1";
    if command -v zstd >/dev/null; then best=zstd; else best=cat; fi;
    until test -s "$1/@EXECUTABLE@"; do
        printf "\n%s\n" "@NEEDS@$(uname -m) $best $1";
        read -r sent unpacker size name && part=$(mktemp "$1/part.XXXXXX") || exit 125;
        head -c "$sent" | unpack "$unpacker" >"$part" && test "$(wc -c <"$part")" -eq "$size" &&
            chmod 700 "$part" || { rm -f "$part"; exit 125; };
        # Another start may have been faster, and may run its file already.
        if test -s "$1/$name"; then rm "$part"; else mv "$part" "$1/$name" || exit 125; fi;
    done;
);

# The libraries of the host come first: they fit its name services and its other libraries.
if ls /lib*/ld-linux* >/dev/null 2>&1; then
    fetch "$build" || exit;
    "$build/@EXECUTABLE@" @PROBE@ </dev/null >/dev/null 2>&1 && exec "$build/@EXECUTABLE@" @RELAY@;
fi;
fetch "$build@PORTABLE@" || exit;
export LD_LIBRARY_PATH="$build@PORTABLE@";
exec "$build@PORTABLE@/@EXECUTABLE@" @RELAY@
