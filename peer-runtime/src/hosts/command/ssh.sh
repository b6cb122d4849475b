# shellcheck shell=sh
# Runs on this machine, and becomes `ssh`. The arguments: the destination, the command, the default `ConnectTimeout`, and
# the arguments of the user. Those come first, since the first value of an option counts.
destination=$1 command=$2 timeout=$3
shift 3

read_options() { options=$(ssh "$@" -G -- "$destination" </dev/null 2>/dev/null); }
has() { printf '%s\n' "$options" | grep -qE "^($1)"; }

# `ClearAllForwardings` would also clear those of the arguments.
options=
test $# -eq 0 || read_options "$@" -F /dev/null
has '(local|remote|dynamic)forward |tunnel (point|ethernet)' || set -- "$@" -o ClearAllForwardings=yes

read_options "$@"
# With a proxy, the time-out would include its login.
has 'connecttimeout [0-9]|proxy(jump|command) ' || set -- "$@" -o ConnectTimeout="$timeout"
# Versions before 8.7 refuse these options.
if has sessiontype; then set -- "$@" -o SessionType=default -o StdinNull=no -o ForkAfterAuthentication=no; fi

# A connection that others share would end with this test. The other options are those of `scp -B`.
exec ssh "$@" -o ControlMaster=no -o BatchMode=yes -o RequestTTY=no -o RemoteCommand=none -o PermitLocalCommand=no \
    -o ForwardAgent=no -o ForwardX11=no -- "$destination" "$command"
