# Read by deps/install: the newest redis-server and valkey-server of conda-forge. The tests of migration use them
# besides those of Debian, because newer versions have newer formats (tests/lib/references.py), and
# `make bench` compares with them.
#
# They are installed only where micromamba is, into a folder that all checkouts share. Remove the folder to get newer
# versions. Without them everything works: the tests say that they did not use them.

conda_servers=${QUOIN_SERVERS:-${XDG_CACHE_HOME:-${HOME:-/tmp}/.cache}/quoin/servers}

install_conda_servers() {
    command -v micromamba >/dev/null 2>&1 || return 0
    for name in redis-server valkey-server; do
        [ -x "$conda_servers/$name/bin/$name" ] || install_conda_server $name
    done
}

# $1 the package, which has a program of the same name
install_conda_server() {
    log=$conda_servers/$1.log
    # An attempt without a network takes its time. It is not repeated within a day.
    [ -z "$(find "$log" -mtime -1 2>/dev/null)" ] || return 0
    mkdir -p "$conda_servers" || return 0
    echo "deps/install: installing $1 of conda-forge" >&2
    if micromamba create -y -q -p "$conda_servers/$1" --override-channels -c conda-forge "$1" >"$log" 2>&1; then
        rm -f "$log"
    else
        echo "deps/install: $1 of conda-forge cannot be installed ($log has the reason)." \
            "The next attempt is made in a day" >&2
    fi
}
