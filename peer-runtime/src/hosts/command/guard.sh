# shellcheck shell=sh
# The first part of each guard: a script on this machine that creates a container, a pod or a job, and removes it when
# its client ends or SIGTERM arrives. The second part defines `clean_up`.
# The arguments begin with the pid of the origin, the name of the new host, and a random token that no other host has.
# shellcheck disable=SC2034 # The second part uses the token.
origin=$1 name=$2 token=$3
shift 3
# The exit status of the client, if it has ended by itself.
status=

# A report needs a reader also after the origin has ended.
{ command exec 3>>"/proc/$origin/fd/2"; } 2>/dev/null
trap : PIPE
# A second signal must not end the cleanup.
trap 'trap "" TERM; exit 143' TERM

finish() {
    trap '' TERM
    exec </dev/null >/dev/null 4<&-
    clean_up "$@"
}

# Runs the client, and exits with it. A trap would wait for a command in the foreground.
attach() {
    exec 4<&0 </dev/null
    "$@" <&4 3>&- 4<&- &
    exec 4<&-
    wait $!
    status=$?
    trap '' TERM
    exit "$status"
}

# Succeeds while the client runs. Check it right before each signal to the client.
# Proof of ownership: the process is still a child of this shell. The shell may have reaped the client at any time, and
# another process may then have its pid.
is_attached() { test -z "$status" && grep -qsx "PPid:[[:space:]]*$$" "/proc/$!/status"; }

bounded() { timeout -s KILL 10 "$@"; }

# Reports a failed removal. The arguments: the kind of host, the error, and the command to type.
leaked() {
    report="peer: cannot remove $1 $name: $(printf %s "${2:-no answer}" | tr '\n' ' '); run \`$3\`"
    (printf '\n%s\n' "$report" >&2) || printf '%s\n' "$report" >&3
}
