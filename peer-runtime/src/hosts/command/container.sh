# shellcheck shell=sh disable=SC2154 # Follows guard.sh, which sets the variables.
# Runs a container. The arguments: the image, and the command line of `docker run` or `podman run`.
image=$1 engine=$2
shift

# Lists the container to remove.
# Proof of ownership: it has both the name and the token. The name alone may have been taken before, and
# `docker commit` passes the token on to other containers.
list() { bounded "$engine" ps --all --quiet --filter "label=peer.host=$token" --filter "name=^/?$name\$"; }

# Succeeds if there is no container. Otherwise tries to remove it.
is_gone() {
    if ! id=$(list 2>/dev/null); then
        error=$(list 2>&1)
        # A client that has never reached the engine has said so.
        ! $was_reachable
        return
    fi
    test -n "$id" || return 0
    # Podman's `rm` would first wait for a reaction to SIGTERM.
    bounded "$engine" kill "$id" 2>/dev/null
    error=$(bounded "$engine" rm --force --volumes "$id" 2>&1)
    return 1
}

clean_up() {
    # The engine finishes a creation even if its client is killed. So the client runs until its container is gone.
    deadline=$(($(date +%s) + 60)) failures=0
    # For the same reason, a container may still appear if a signal has ended the client.
    doubts=$((${status:-0} > 128 ? 8 : 0))
    while test "$failures" -lt 8 && test "$(date +%s)" -lt "$deadline"; do
        if is_attached; then
            doubts=1
            # A client that still pulls the image has created nothing.
            if ! bounded "$engine" image inspect "$image" 2>/dev/null; then
                is_attached && kill -KILL $!
                status=137 doubts=8
            fi
        fi
        if is_gone; then
            test "$doubts" -gt 0 || return 0
            doubts=$((doubts - 1))
        else
            # Docker lists a container that it still creates, but cannot remove it yet.
            case $error in *"such container"* | *"already in progress"*) ;; *) failures=$((failures + 1)) ;; esac
        fi
        sleep 0.25
    done
    leaked container "$error" "$engine rm --force --volumes ${id:-$name}"
}

if list </dev/null >/dev/null 2>&1; then was_reachable=true; else was_reachable=false; fi
trap finish EXIT
attach "$@"
