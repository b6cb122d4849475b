# shellcheck shell=sh disable=SC2154 # Follows guard.sh, which sets the variables.
# Runs a Slurm job or job step. The arguments: the command line of `srun`.

# Proof of ownership: the job belongs to the `srun` that is a child of this shell, or has the token in its name.
clean_up() {
    # An `srun` that exits has ended its job.
    test "${status:-128}" -ge 128 || return 0
    # On SIGTERM it does that, too, also for a job step and for a job that the user has named.
    for _ in $(seq 20); do
        is_attached || break
        kill $!
        sleep 0.25
    done
    # The request of a killed `srun` may still be on its way.
    for _ in 1 2 3 4; do
        sleep 0.25
        error=$(bounded scancel --name="$name" 2>&1)
        cancelled=$?
    done
    test "$cancelled" -eq 0 || leaked job "$error" "scancel --name=$name"
}

trap finish EXIT
attach "$@"
