# shellcheck shell=bash
# Installs what the steps of .ci/run need, unless it is there. .ci/run sources this file, and gives it `run`.

cache=${XDG_CACHE_HOME:-${HOME:-/tmp}/.cache}

# from_debian [PACKAGE..]
from_debian() {
    [ $# -gt 0 ] || return 0
    run 3m env DEBIAN_FRONTEND=noninteractive apt-get -q update
    run 10m env DEBIAN_FRONTEND=noninteractive apt-get -q -y --no-install-recommends install "$@"
}

# from_conda PREFIX PACKAGE..
from_conda() {
    run 10m micromamba create --quiet --yes --prefix "$1" --channel conda-forge "${@:2}"
}

# from_debian_release RELEASE PREFIX PACKAGE=VERSION: unpacks one package of another release, without its dependencies.
# apt gets its own sources and lists, so the machine's packages stay as they are.
from_debian_release() {
    local state mirror apt
    state=$(mktemp -d)
    # shellcheck disable=SC2016 # apt expands the field.
    mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)
    echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] ${mirror:-http://deb.debian.org/debian} $1 main" >"$state/sources.list"
    mkdir -p "$state/lists/partial" "$2"
    apt=(apt-get -q -o "Dir::Etc::SourceList=$state/sources.list" -o Dir::Etc::SourceParts=/dev/null
        -o "Dir::State::Lists=$state/lists" -o "Dir::Cache=$state" -o "APT::Sandbox::User=$(id -un)")
    run 3m "${apt[@]}" update
    run 5m env --chdir="$state" "${apt[@]}" download "$3"
    run 1m dpkg --extract "$state"/*.deb "$2"
    rm -r "$state"
}

install_linker() {
    command -v cc >/dev/null || from_debian gcc libc6-dev
}

install_jq() {
    command -v jq >/dev/null || from_debian jq
}

install_nextest() {
    cargo nextest --version >/dev/null 2>&1 || run 30m cargo install --quiet --locked cargo-nextest
}

install_redis() {
    local missing=()
    command -v redis-server >/dev/null || missing+=(redis-server)
    command -v redis-cli >/dev/null || missing+=(redis-tools)
    command -v redis-sentinel >/dev/null || missing+=(redis-sentinel)
    from_debian "${missing[@]}"
}

# The programs of `peer::servers`, which the frozen programs start when all features are enabled.
install_servers() {
    install_redis
    # Debian keeps its versions side by side, and out of PATH.
    command -v postgres >/dev/null || compgen -G '/usr/lib/postgresql/*/bin/postgres' >/dev/null || from_debian postgresql
}

# What examples/migrations needs. diesel links libpq.
install_migration_tools() {
    install_servers
    [ -f /usr/include/postgresql/libpq-fe.h ] || from_debian libpq-dev
    export PATH=$PATH:$cache/peer-sqlx/bin
    command -v sqlx >/dev/null ||
        run 20m env CARGO_PROFILE_DEV_DEBUG=0 cargo install --quiet --locked --debug --root "$cache/peer-sqlx" \
            --no-default-features --features postgres sqlx-cli@0.9.1
}

# What the tests of leftovers in tests/consumers/platforms call, besides the servers.
install_census() {
    local missing=()
    command -v curl >/dev/null || missing+=(curl)
    command -v ps >/dev/null || missing+=(procps)
    command -v psql >/dev/null || missing+=(postgresql-client)
    from_debian "${missing[@]}"
}

# The programs that read our workflows, our JavaScript and our licenses.
install_readers() {
    export PATH=$PATH:$cache/peer-readers/bin
    [ -x "$cache/peer-readers/bin/cargo-deny" ] || from_conda "$cache/peer-readers" actionlint biome=2.4 cargo-deny
}

install_linters() {
    local missing=()
    command -v tsc >/dev/null || missing+=(node-typescript nodejs)
    command -v shellcheck >/dev/null || missing+=(shellcheck)
    command -v pyflakes3 >/dev/null || missing+=(pyflakes3)
    command -v mypy >/dev/null || missing+=(mypy)
    from_debian "${missing[@]}"
    install_readers
}

# A version of the tool reads the rustdoc JSON of only a few versions of Rust. It is built without optimization, which its
# own profile would apply to all dependencies.
install_semver_checks() {
    local version=0.51.0
    export PATH=$cache/peer-semver/bin:$PATH
    command -v python3 >/dev/null || from_debian python3
    [ "$(cargo semver-checks --version 2>/dev/null)" = "cargo-semver-checks $version" ] ||
        run 30m env CARGO_PROFILE_DEV_DEBUG=0 cargo install --quiet --locked --debug --root "$cache/peer-semver" \
            --config 'profile.dev.package."*".opt-level=0' "cargo-semver-checks@$version"
}

# The tests of disks need etcd 3.4.16, which loses a write, beside Debian's fixed one.
install_etcd() {
    [ -x /usr/bin/etcd ] || from_debian etcd-server
    export PATH=$PATH:$cache/peer-etcd/bin
    [ -x "$cache/peer-etcd/bin/etcd" ] || from_conda "$cache/peer-etcd" etcd=3.4.16
}

install_kubernetes() {
    local missing=()
    command -v runc >/dev/null || missing+=(runc)
    command -v containerd >/dev/null || missing+=(containerd)
    from_debian "${missing[@]}"
    # Debian has no servers of Kubernetes.
    export PATH=$PATH:$cache/peer-kubernetes/bin
    [ -x "$cache/peer-kubernetes/bin/kubelet" ] || from_conda "$cache/peer-kubernetes" kubernetes-{server,node,client}=1.34
}

install_slurm() {
    local missing=()
    [ -x /usr/sbin/munged ] || missing+=(munge)
    [ -x /usr/sbin/slurmctld ] || missing+=(slurmctld)
    [ -x /usr/sbin/slurmd ] || missing+=(slurmd)
    command -v srun >/dev/null || missing+=(slurm-client)
    from_debian "${missing[@]}"
}

install_podman() {
    local missing=()
    command -v podman >/dev/null || missing+=(podman)
    command -v runc >/dev/null || missing+=(runc)
    from_debian "${missing[@]}"
}

install_runtimes() {
    local missing=()
    [ -x /usr/bin/javac ] || missing+=(default-jdk-headless)
    [ -x /usr/bin/go ] || missing+=(golang-go)
    from_debian "${missing[@]}"
}

install_mariadb() {
    [ -x /usr/sbin/mariadbd ] || from_debian mariadb-server
}

install_browser() {
    command -v chromium >/dev/null || from_debian chromium
}

# Debian 12 keeps a recent Rust for its browsers. These two packages bring no compiler.
install_rust_analyzer() {
    [ -x /usr/bin/rust-analyzer ] || from_debian rust-web-analyzer rust-web-src
}

# install_postgresql VERSION: tests find it in the cache.
install_postgresql() {
    [ -x "$cache/peer-postgresql-$1/bin/postgres" ] || from_conda "$cache/peer-postgresql-$1" "postgresql=$1" tzdata
}

# Debian 12 has Redis 7. Tests find this one in the cache.
install_redis_8() {
    [ -x "$cache/peer-redis-8/bin/redis-server" ] || from_conda "$cache/peer-redis-8" redis-server=8
}

# The servers of tests/consumers/databases. It finds the two pinned versions in the cache, so PATH stays as it is.
install_databases() {
    local missing=()
    [ -x /usr/sbin/mariadbd ] || missing+=(mariadb-server)
    [ -x /usr/bin/etcd ] || missing+=(etcd-server)
    compgen -G '/usr/lib/postgresql/*/bin/postgres' >/dev/null || missing+=(postgresql)
    from_debian "${missing[@]}"
    install_postgresql 12.3
    # The NATS of Debian 12 has no `sync_interval`.
    [ -x "$cache/peer-nats-2.10.27/usr/sbin/nats-server" ] ||
        from_debian_release trixie "$cache/peer-nats-2.10.27" 'nats-server=2.10.27-*'
}

# Debian's packages start no daemon where there is no init system.
start_docker() {
    docker info >/dev/null 2>&1 && return 0
    dockerd >/dev/null 2>&1 &
    run 1m sh -c 'until docker info >/dev/null 2>&1; do sleep 0.2; done'
}

# Two newer releases of Erlang, from newer releases of Debian, both at once.
unpack_debians() {
    command -v debootstrap >/dev/null || from_debian debootstrap
    run 15m xargs --max-args=1 --max-procs=2 tests/fixtures/programs/erlang/debian <<<"trixie sid"
}

# What `cargo test --workspace` needs to skip no test.
install_programs() {
    local missing=()
    command -v erl >/dev/null || missing+=(erlang-base)
    command -v ct_run >/dev/null || missing+=(erlang-common-test)
    compgen -G '/usr/lib/erlang/lib/common_test-*/include/ct.hrl' >/dev/null || missing+=(erlang-dev)
    compgen -G '/usr/lib/erlang/lib/tools-*' >/dev/null || missing+=(erlang-tools)
    command -v elixir >/dev/null || missing+=(elixir)
    command -v rebar3 >/dev/null || missing+=(rebar3)
    command -v sqlite3 >/dev/null || missing+=(sqlite3)
    command -v tshark >/dev/null || missing+=(tshark)
    [ -x /usr/bin/python3 ] || missing+=(python3)
    command -v node >/dev/null || missing+=(nodejs)
    [ -x /usr/sbin/nats-server ] || missing+=(nats-server)
    command -v gdb >/dev/null || missing+=(gdb)
    command -v strace >/dev/null || missing+=(strace)
    command -v valgrind >/dev/null || missing+=(valgrind)
    command -v xmllint >/dev/null || missing+=(libxml2-utils)
    command -v curl >/dev/null || missing+=(curl)
    command -v git >/dev/null || missing+=(git)
    command -v ip >/dev/null || missing+=(iproute2)
    [ -x /usr/sbin/nscd ] || missing+=(nscd)
    command -v mount >/dev/null || missing+=(mount)
    command -v ssh >/dev/null || missing+=(openssh-client)
    [ -x /usr/sbin/sshd ] || missing+=(openssh-server)
    command -v docker >/dev/null || missing+=(docker.io)
    command -v openssl >/dev/null || missing+=(openssl)
    command -v zstd >/dev/null || missing+=(zstd)
    [ -d /usr/share/doc/busybox-static ] || missing+=(busybox-static)
    from_debian "${missing[@]}"
    install_servers
    install_nextest
    install_postgresql 12.3
    install_postgresql 18
    install_redis_8
    install_etcd
    install_readers
    [ -x "$cache/peer-readers/bin/cargo2junit" ] ||
        run 5m cargo install --quiet --locked --debug --root "$cache/peer-readers" cargo2junit
    start_docker
}

# What the tests that are ignored as slow need, besides `install_programs`.
install_slow_programs() {
    install_slurm
    install_kubernetes
    install_podman
    install_browser
    install_runtimes
    install_mariadb
    install_rust_analyzer
    unpack_debians
}

# The compiler that has the other targets, and zig as their linker. It is older than our `rust-version`, because
# conda-forge has no newer standard library for all of them.
cross_tools=$cache/peer-cross
install_cross_compilers() {
    [ -x "$cross_tools/bin/zig" ] || from_conda "$cross_tools" --override-channels \
        rust=1.94.0 rust-src rust-std-{aarch64-apple-darwin,aarch64-unknown-linux-gnu,wasm32-unknown-unknown,x86_64-pc-windows-msvc} zig=0.14.1
}
