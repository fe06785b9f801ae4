name: Advisories

on:
  # An advisory can appear without a commit.
  schedule:
    - cron: "17 5 * * *"
  pull_request:
    paths: [Cargo.lock, deploy/deny.toml]
  workflow_call:
  workflow_dispatch:

permissions:
  contents: read

jobs:
  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    container: rust:1.100-bookworm
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
      - run: deploy/advisories
