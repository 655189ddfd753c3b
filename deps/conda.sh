# Read by deps/install: programs of conda-forge, in build/conda. They are installed only where micromamba is. Without
# them everything works, and the tests report that they did not use them. Remove the folder to get newer versions.
# shellcheck shell=sh

# The tests of migration use the newest servers besides those of the distribution, because newer versions have newer
# formats (tests/lib/references.py). `make bench` compares with them.
install_conda_servers() {
    for server in redis-server valkey-server; do
        install_conda_package "${QUOIN_SERVERS:-$PWD/build/conda/servers}/$server" $server
    done
}

# A newer compiler has more warnings (tests/build/platforms_test.py).
install_conda_gcc() {
    install_conda_package "$PWD/build/conda/gcc" "gcc_impl_linux-$(uname -m | sed s/x86_//)=16"
}

# $1 the folder, $2 the package. The variables keep the caches and the list of environments out of the home directory.
install_conda_package() {
    [ -d "$1/bin" ] || ! has micromamba ||
        attempt "conda-${1##*/}" env MAMBA_ROOT_PREFIX="$PWD/build/conda/root" CONDA_PKGS_DIRS="$PWD/build/conda/root/pkgs" \
            XDG_CACHE_HOME="$PWD/build/conda/root" MAMBA_REGISTER_ENVS=false \
            micromamba create -y -q -p "$1" --override-channels -c conda-forge "$2"
}
