# Reads the output of `cargo test`, and prints `--skip=NAME` for each test of tests/TARGET that has passed.
# The variable `target` is the name of that target.

/^ +(Running|Doc-tests) / { is_wanted = $2 == "tests/" target "/main.rs" }

is_wanted && /^test [^ ]+ \.\.\. ok( |$)/ { passed[$2] = 1 }

is_wanted && /^test [^ ]+ \.\.\. ignored/ { skipped[$2] = 1 }

# Under libtest, a test that skips itself passes, and prints this line.
is_wanted && /\[peer\] `.*` skipped: / {
    split($0, parts, "`")
    skipped[parts[2]] = 1
}

END {
    for (name in passed) if (!(name in skipped)) print "--skip=" name
}
