# Reads the output of `cargo test`, and fails if a target below tests/ or examples/tests/ ran no test, or if a test was skipped.
# The variable `may_skip` names the targets that may skip tests, separated by spaces.
# For a run of one target, `passed_before` counts its tests that an earlier step has passed.

function refuse(problem) {
    print problem
    failed = 1
}

function close_target() {
    if (target ~ /^(examples\/)?tests\// && passed + passed_before == 0) refuse("no test ran in " target)
    passed = 0
}

BEGIN {
    split(may_skip, names, " ")
    for (i in names) is_exempt["tests/" names[i] "/main.rs"] = 1
    # Its ignored tests are the inputs of tests/harness, and have no reasons.
    is_exempt["cases/main.rs"] = 1
}

/^ +(Running|Doc-tests) / {
    close_target()
    target = $2
}

/^test result: / { passed += $4 }

# A test that another test runs says so in its reason.
/^test .* \.\.\. ignored/ && !/ignored, (never run:|.*run by |(another test runs|other tests run) it)/ && !(target in is_exempt) {
    refuse("left out in " target ": " $0)
}

# Under libtest, a test that skips itself passes, and prints this line.
/\[peer\] `.*` skipped: / && !(target in is_exempt) { refuse("left out in " target ": " $0) }

END {
    close_target()
    if (target == "") refuse("no target ran")
    exit failed
}
