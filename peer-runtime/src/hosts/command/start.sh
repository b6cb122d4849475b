# shellcheck shell=sh disable=SC2010,SC2015 # `ls` sorts by time, and each `||` handles all failures before it.
# Runs on a host. Starts the relay from the cache of executables, and fills that cache first.
# `hosts/command.rs` replaces each @NAME@ and joins the lines, so that any login shell can pass the script on. So each
# command ends with a semicolon, and there are no single quotes.
if test -t 0; then echo "standard input is a terminal" >&2; exit 126; fi;
cache=${XDG_CACHE_HOME:-${HOME:-/tmp}/.cache}/peer;
# A user may have no home, as in a pod with a read-only root.
test -n "$XDG_CACHE_HOME" || (umask 077; mkdir -p "$cache") 2>/dev/null || cache=${TMPDIR:-/tmp}/peer-cache-$(id -u);
build=$cache/@BUILD@;
(umask 077; mkdir -p "$build") || exit 126;
# `stat` follows no link, which another user could change.
test "$(stat -c %u "$cache")" = "$(id -u)" && test -O "$build" || { echo "another user owns $cache" >&2; exit 126; };
# Marks the folder as a build, in the way of `hosts/relayed/ownership_mark.rs`. The relay inherits the lock.
mark=$build/peer.@BUILD@.lock;
touch "$build" "$mark";
{ command exec 9<"$mark" && flock -s 9; } 2>/dev/null;

unpack() { if test "$1" = zstd; then zstd -dc; else cat; fi; };

# Removes the builds that were unused for a week, and the oldest ones beyond 2 GiB. A relay touches its build each
# minute, since other machines may share the cache without sharing its locks.
# Proof of ownership: the folder is no link, and has the mark for its own name. No relay holds the lock on that mark.
evict() {
    total=0;
    ls -t "$cache" | grep -E "^[0-9a-f]{32}$" | while read -r old; do
        old_mark=$cache/$old/peer.$old.lock;
        test ! -L "$cache/$old" && test -f "$old_mark" || continue;
        for size in $(stat -c %s "$cache/$old"/* "$cache/$old"/*/* 2>/dev/null); do total=$((total + size / 1024)); done;
        if test "$total" -gt 2097152; then limit=600; else limit=604800; fi;
        used=$(stat -c %Y "$cache/$old" 2>/dev/null) || continue;
        # Both times are those of the file server.
        test $(($(stat -c %Y "$build") - used)) -ge "$limit" || continue;
        # On NFS, the folder becomes empty only when the mark is closed.
        { flock -n 8 && rm -rf "${cache:?}/$old"/*; } 2>/dev/null 8>>"$old_mark" && rmdir "$cache/$old" 2>/dev/null;
    done;
};

# Fills a folder. The executable comes last, so a folder that has it is complete. Each file has its own request, since
# `head` may read more than it prints.
fetch() (
    test -s "$1/@EXECUTABLE@" && exit;
    umask 077;
    evict;
    mkdir -p "$1";
    if command -v zstd >/dev/null; then best=zstd; else best="cat"; fi;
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
export LD_LIBRARY_PATH="$build@PORTABLE@${LD_LIBRARY_PATH:+:$LD_LIBRARY_PATH}";
exec "$build@PORTABLE@/@EXECUTABLE@" @RELAY@
