# Runs the portable back end on a real Mac. `.ci/platforms` can only link it.
name: macOS
on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:
permissions:
  contents: read

jobs:
  suite:
    runs-on: macos-latest
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
      - run: rustup update stable
      - run: cargo test --locked
        working-directory: tests/consumers/platforms
        env:
          KILLS: 100
      - run: brew install postgresql@17 redis
      # The service of the README calls `psql`, which this formula does not link.
      - run: echo "$(brew --prefix postgresql@17)/bin" >>"$GITHUB_PATH"
      # Runs the README's test with a database, and counts processes, segments and semaphores after each run.
      - run: cargo test --locked --features servers --test leftovers
        working-directory: tests/consumers/platforms
        env:
          RUNS: 50
          INTERRUPTS: 20
          RESTARTS: 20
