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
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
      - run: rustup update stable
      - run: cargo test --locked
        working-directory: tests/consumers/platforms
        env:
          KILLS: 100
