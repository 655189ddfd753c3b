# Read by deps/install: Debian packages that the machine's own lists do not have. They are downloaded through lists in
# a folder of their own, so no setting of the machine changes.
# shellcheck shell=sh

# $1 the folder; the further words are for apt-get. apt's own user could not reach a folder in most home directories.
apt_apart() (
    mkdir -p "$1/lists/partial" "$1/archives/partial" && cd "$1" && shift &&
        apt_get -o Dir::State::lists="$PWD/lists" -o Dir::Cache="$PWD" -o Dir::State::status=/dev/null \
            -o Debug::NoLocking=1 -o APT::Sandbox::User=root -o Acquire::Languages=none "$@"
)

# Debian 12 has valkey-server only in its backports. Without it, redis-server takes its place in the tests.
install_valkey() {
    has valkey-server || ! has apt-get || [ "$(id -u)" != 0 ] || attempt valkey-server add_valkey_of_backports
}

# What the two packages depend on comes from the machine's own sources.
add_valkey_of_backports() {
    release=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
    # The mirror that the release itself comes from has its backports, too.
    mirror=$(mirror_of "$release") || { refresh && mirror=$(mirror_of "$release"); } || return
    folder=$PWD/build/deps/valkey
    mkdir -p "$folder"
    echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $release-backports main" \
        >"$folder/backports.list"
    set -- "$folder" -o Dir::Etc::sourcelist="$folder/backports.list" -o Dir::Etc::sourceparts=/dev/null
    apt_apart "$@" update && apt_apart "$@" download valkey-server valkey-tools || return
    add "$folder"/*.deb || { refresh && add "$folder"/*.deb; } || return
    leave_disabled valkey-server
    rm -rf "$folder"
}

mirror_of() {
    # shellcheck disable=SC2016 # the variables are apt's
    apt-get indextargets --format '$(RELEASE) $(SITE)' 'Created-By: Packages' 'Component: main' |
        sed -n "s/^$1 //p" | head -n 1 | grep .
}

# The libraries for aarch64, unpacked into build/arm64 for `make dist`. Remove the folder to get newer versions.
has_arm64_libraries() {
    [ "$(cat build/arm64/wanted 2>/dev/null)" = "$(wanted_libraries)" ]
}

wanted_libraries() {
    awk '$1 == "build" && $2 ~ /^pc:/ && $3 !~ /llhttp/ { print $3 }' deps/packages.txt
}

install_arm64_libraries() {
    has_arm64_libraries || ! has apt-get || attempt arm64-libraries unpack_arm64_libraries
}

unpack_arm64_libraries() {
    folder=$PWD/build/deps/arm64
    libraries=$(wanted_libraries)
    ! is_offered libllhttp-dev || libraries="$libraries libllhttp-dev"
    rm -rf "$folder"
    set -- "$folder" -o APT::Architecture=arm64 -o APT::Architectures=arm64
    apt_apart "$@" update # A source without this architecture may fail.
    # shellcheck disable=SC2086 # several packages
    apt_apart "$@" --download-only install $libraries || return
    for package in "$folder"/archives/*.deb; do
        case ${package##*/} in
        libc6-dev* | libgcc-*-dev*) ;; # The cross compiler has its own.
        lib* | zlib* | gcc-*-base*) unpack_package "$package" "$folder/root" || return ;;
        esac
    done
    # An absolute link would lead out of the folder, and the linker would silently take the static library.
    find "$folder/root" -lname '/*' | while read -r link; do
        ln -sfnr "$folder/root$(readlink "$link")" "$link"
    done
    wanted_libraries >"$folder/root/wanted"
    rm -rf build/arm64 && mv "$folder/root" build/arm64 && rm -rf "$folder"
}

# $1 the file, $2 the root. The records let dpkg-query find the package of a library, and so its license.
unpack_package() {
    records=$2/var/lib/dpkg
    mkdir -p "$records/info" && files=$(dpkg-deb --vextract "$1" "$2") || return
    echo "$files" | sed -n 's|^\.\(.*[^/]\)$|\1|p' >"$records/info/$(dpkg-deb --field "$1" Package).list"
    printf 'Status: install ok unpacked\n%s\n\n' \
        "$(dpkg-deb --field "$1" Package Source Version Architecture Maintainer Description)" >>"$records/status"
}
