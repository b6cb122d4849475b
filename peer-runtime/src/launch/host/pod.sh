# Runs on this machine. Creates a pod from a template, runs a script in it, and deletes the pod.
# The arguments: the name of the pod, the template, the script, and the flags of kubectl. With an empty script, it only
# deletes the pod.
name=$1 template=$2 script=$3
shift 3
patch="{\"metadata\": {\"name\": \"$name\", \"labels\": {\"peer\": \"$name\"}}}"
manifest=$(kubectl patch "$@" --local --filename="$template" --type=merge --patch="$patch" --output=json) || exit

pod() { printf %s "$manifest" | kubectl "$@" --filename=-; }
delete() { pod delete "$@" --now --wait=false >/dev/null 2>&1; }

if test -z "$script"; then
    # A command that was killed may still create it.
    for _ in 1 2 3 4 5 6 7 8; do delete "$@" && exit; sleep 0.25; done
    exit
fi

trap 'delete "$@"' EXIT
created=$(pod create "$@" --output=jsonpath='{.kind} {.metadata.namespace}') || exit
test "${created% *}" = Pod || { echo "$template must describe one Pod" >&2; exit 1; }
set -- "$@" --namespace="${created#* }"

# `kubectl wait` would not end for a pod that cannot start.
reasons='{.status.phase} {.status..waiting.reason} {.status..waiting.message} {.status.conditions[?(@.reason=="Unschedulable")].message}'
while :; do
    state=$(kubectl get pod "$@" "$name" --output=jsonpath="$reasons") || exit
    case $state in
    Running*) break ;;
    Succeeded* | Failed*) echo "the pod has ended: $state" >&2; exit 1 ;;
    *Err* | *BackOff* | *InvalidImageName*) echo "the pod cannot start: $state" >&2; exit 1 ;;
    "$previous") ;;
    *) echo "the pod is $state" >&2 ;;
    esac
    previous=$state
    sleep 0.25
done
kubectl exec "$@" --stdin "$name" -- sh -c "$script"
