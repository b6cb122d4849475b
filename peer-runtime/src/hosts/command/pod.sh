# shellcheck shell=sh disable=SC2154 # Follows guard.sh, which sets the variables.
# Creates a pod, and runs a script in it. The arguments: the template, the script, and the flags of kubectl.
template=$1 script=$2
shift 2
created='' previous=''

with_manifest() { printf %s "$manifest" | bounded kubectl "$@" --filename=- --ignore-not-found; }

# Deletes the pod. The arguments: the flags of kubectl.
# Proof of ownership: the pod has both the name and the token. A creation fails if another pod has the name, but it may
# also fail after the cluster has created this one.
delete_if_own() {
    labels=$(with_manifest get "$@" --output=jsonpath='{..metadata.labels}') || return
    case $labels in *"$token"*) with_manifest delete "$@" --now --wait=false ;; esac
}

clean_up() {
    for _ in 1 2 3 4; do
        error=$(delete_if_own "$@" 2>&1) && return
        # A creation that failed has said why.
        test -n "$created" || return 0
        sleep 0.5
    done
    leaked pod "$error" "kubectl delete pod --namespace=${created#* } $name"
}

render() { kubectl patch --local --filename="$template" --type=merge "$@"; }
label=$(render "$@" --patch='{}' --output=jsonpath='{.metadata.labels.peer}') || exit
manifest=$(render "$@" --output=json \
    --patch="{\"metadata\": {\"name\": \"$name\", \"labels\": {\"peer\": \"${label:-$name}\", \"peer.host\": \"$token\"}}}") || exit
# Quoted now, since a trap sees the arguments of the function that it interrupts.
flags=$(for flag; do printf "'%s' " "$(printf %s "$flag" | sed "s/'/'\\\\''/g")"; done)
trap 'eval "finish $flags"' EXIT
# In the foreground, so that SIGTERM lets the creation finish.
created=$(printf %s "$manifest" | kubectl create "$@" --filename=- --output=jsonpath='{.kind} {.metadata.namespace}') || exit
test "${created% *}" = Pod || { echo "$template must describe one Pod" >&2; exit 1; }
set -- "$@" --namespace="${created#* }"

# The container that `kubectl exec` chooses. A pod is `Running` as soon as any of its containers is.
names='{.metadata.annotations.kubectl\.kubernetes\.io/default-container} {.spec.containers[0].name}'
names=$(kubectl get pod "$@" "$name" --output=jsonpath="$names") || exit
names=${names# }
own=".status.containerStatuses[?(@.name==\"${names%% *}\")].state"
fields="{$own.running.startedAt}|{$own.terminated.reason}|{.status.phase} {.status..waiting.reason} {.status..waiting.message}"
fields="$fields {.status.conditions[?(@.reason==\"Unschedulable\")].message}"

# `kubectl wait` would not end for a pod that cannot start.
is_throttled=false
while :; do
    found=$(kubectl get pod "$@" "$name" --output=jsonpath="$fields") || exit
    state=${found#*|*|}
    case $found in
    [0-9]*) break ;;
    '|'[A-Z]* | '||Succeeded'* | '||Failed'*) echo "the pod has ended: $state" >&2; exit 1 ;;
    # The kubelet pulls again after these errors.
    *'QPS exceeded'* | *'Too Many Requests'* | *toomanyrequests* | *'Service Unavailable'* | *'Bad Gateway'* | \
        *' timeout'* | *'connection reset'*) is_throttled=true ;;
    *ImagePullBackOff*) $is_throttled || { echo "the pod cannot start: $state" >&2; exit 1; } ;;
    *Err* | *BackOff* | *InvalidImageName*) echo "the pod cannot start: $state" >&2; exit 1 ;;
    esac
    test "$state" = "$previous" || echo "waiting for pod $name: $state" >&2
    previous=$state
    sleep 0.25
done
attach kubectl exec "$@" --stdin "$name" -- sh -c "$script"
