# Runs on this machine. Creates a pod from a template, runs a script in it, and deletes the pod.
# The arguments: the working directory, the name of the pod, the template, the script, and the flags of kubectl. With an
# empty script, it only deletes the pod.
cd "$1"
name=$2 template=$3 script=$4
shift 4

render() {
    kubectl patch "$@" --local --filename="$template" --type=merge --output=json \
        --patch="{\"metadata\": {\"name\": \"$name\", \"labels\": {\"peer\": \"$name\"}}}"
}

# Tries for a while: the cluster may not answer, and a killed `kubectl create` may still create the pod.
delete() {
    for _ in 1 2 3 4 5 6 7 8; do
        printf %s "$manifest" | kubectl delete "$@" --filename=- --now --wait=false >/dev/null 2>&1 && return
        sleep 0.25
    done
}

if test -z "$script"; then
    # The template may set the namespace, but it may be gone by now.
    manifest=$(render "$@") || manifest="{\"apiVersion\": \"v1\", \"kind\": \"Pod\", \"metadata\": {\"name\": \"$name\"}}"
    delete "$@"
    exit
fi

manifest=$(render "$@") || exit
trap 'delete "$@" --ignore-not-found' EXIT
created=$(printf %s "$manifest" | kubectl create "$@" --filename=- --output=jsonpath='{.kind} {.metadata.namespace}') || exit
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
    *) echo "waiting for pod $name: $state" >&2 ;;
    esac
    previous=$state
    sleep 0.25
done
kubectl exec "$@" --stdin "$name" -- sh -c "$script"
