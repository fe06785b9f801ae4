name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/test.yml

  advisories:
    uses: ./.github/workflows/advisories.yml

  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    # The binary needs the C library of the build's system or a later one.
    container: rust:1.100-bookworm
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Compare the tag with the version
        run: |
          grep -qxF "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml ||
            { echo "Cargo.toml does not have the version of the tag $GITHUB_REF_NAME" && exit 1; }
      - uses: ./.github/actions/setup
      - run: deploy/release target/files
      - uses: actions/upload-artifact@v4
        with:
          name: release
          path: target/files

  draft:
    needs: [test, advisories, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: release
      - env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          sha256sum --check SHA256SUMS
          gh release create "$GITHUB_REF_NAME" ./* --draft --verify-tag --title "Writ ${GITHUB_REF_NAME#v}" \
            --notes "Before you upgrade a cluster, read docs/upgrading.md."
