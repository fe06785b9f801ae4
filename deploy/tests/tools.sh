# shellcheck shell=bash
# Installs the programs that the scripts in deploy/ need. They source this file.

cache=${XDG_CACHE_HOME:-$HOME/.cache}/writ-deploy
pytest=${PYTEST:-.venv/bin/pytest}
mkdir -p "$cache"

die() {
    echo "$*" >&2
    exit 1
}

need_pytest() {
    command -v "$pytest" >/dev/null || die "$pytest is missing: run ./test fast first"
}

# cached NAME COMMAND...: runs COMMAND with the directory $cache/NAME as its last argument, unless
# the same command has filled that directory before.
cached() (
    directory=$cache/$1
    shift
    exec 8>"$directory.lock"
    flock 8
    [ ! -d "$directory" ] || [ "$(cat "$directory.made-by" 2>/dev/null)" != "$*" ] || exit 0
    rm -rf --one-file-system "$directory" "$directory.made-by"
    "$@" "$directory" >"$directory.log" 2>&1 || { cat "$directory.log" && die "failed: $*"; }
    echo "$*" >"$directory.made-by"
)

# from_conda NAME PACKAGE...
from_conda() {
    command -v micromamba >/dev/null || die "micromamba is missing: it installs ${*:2}"
    cached "$1" micromamba create -y "${@:2}" --override-channels -c conda-forge -p
    PATH=$cache/$1/bin:$PATH
}

# from_cargo CRATE VERSION
from_cargo() {
    [ -d "$cache/$1" ] || echo "compiling $1, which takes a few minutes" >&2
    cached "$1" env -u CARGO_TARGET_DIR cargo install --locked --debug "$1@$2" --root
    PATH=$cache/$1/bin:$PATH
}

# from_pypi NAME PACKAGE...: makes a Python environment in $cache/NAME.
from_pypi() {
    cached "$1" make_venv "${*:2}"
}

make_venv() {
    local packages
    read -ra packages <<<"$1"
    python3 -m venv "$2" && "$2/bin/pip" install --disable-pip-version-check "${packages[@]}"
}

# need PROGRAM ADVICE: for a program that the scripts cannot install.
need() {
    command -v "$1" >/dev/null || die "$1 is missing: $2"
}

need_cargo_deny() {
    if ! command -v cargo-deny >/dev/null && command -v micromamba >/dev/null; then
        from_conda cargo-deny cargo-deny=0.19
    fi
    command -v cargo-deny >/dev/null || from_cargo cargo-deny 0.19.0
}

check_licences() {
    need_cargo_deny
    cargo-deny --locked --workspace check --config deploy/deny.toml licenses sources
}

# Installs Debian packages on the machine.
from_debian() {
    [ "$(dpkg-query -Wf '${db:Status-Status}\n' "$@" 2>/dev/null | grep -cx installed)" != $# ] || return 0
    apt-get update -qq
    DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "$@"
}

need_helm() {
    command -v helm >/dev/null || from_conda helm kubernetes-helm=4
}

need_mdbook() {
    from_conda mdbook mdbook=0.5 mdbook-mermaid=0.17
}

# actionlint runs shellcheck on each step's script.
need_actionlint() {
    from_conda actionlint actionlint=1.7 shellcheck
}

# conda-forge's Prometheus lacks promtool. Debian's package is only unpacked, which needs no root
# and starts no service.
need_prometheus() {
    cached prometheus unpack_prometheus
    PATH=$cache/prometheus/usr/bin:$PATH
}

unpack_prometheus() (
    mkdir "$1" && cd "$1" || exit
    apt-get download prometheus || { apt-get update; apt-get download prometheus; } || exit
    dpkg-deb -x prometheus_*.deb . || exit
    # Some Debian releases package promtool separately.
    [ -x usr/bin/promtool ] || { apt-get download promtool && dpkg-deb -x promtool_*.deb .; }
)
