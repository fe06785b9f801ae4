name: Test

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    # The tests need root, network namespaces and loop devices. GitHub sets CI, so a skip fails.
    container:
      image: rust:1.100-bookworm
      options: --init --privileged
      volumes: ["/dev:/dev"]
    steps:
      - uses: actions/checkout@v4
        with:
          # The chart's tests read earlier releases from the history.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/setup
      - run: ./test all
      - run: cargo xtask still-applies
      - run: tests/soak models
      - run: SOAK_PROFILE=dev tests/soak races 10000
      - run: |
          for part in programs pages scenarios; do
            WRIT_BIN=$PWD/target/optimized/writ tests/soak "$part"
          done
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: test-logs
          path: target/test-logs
