# Creates the user quoin and its directories. What exists keeps the permissions that it has.
# shellcheck shell=sh
set_up_user() {
    PATH=$PATH:/usr/sbin:/sbin
    getent group quoin >/dev/null || groupadd --system quoin
    getent passwd quoin >/dev/null || useradd --system --gid quoin --home-dir /var/lib/quoin \
        --no-create-home --shell /usr/sbin/nologin --comment "Quoin server" quoin
    for directory in /var/lib/quoin /var/log/quoin; do
        [ -e $directory ] || install -d -o quoin -g quoin -m 750 $directory
    done
    # The configuration has passwords, and CONFIG REWRITE replaces it. Once the server can write to the
    # directory, root must not follow the names in it any more.
    if [ "$(stat -L -c %U:%G:%a /etc/quoin)" = root:root:755 ]; then
        if [ -e /etc/quoin/quoin.conf ]; then
            chgrp quoin /etc/quoin/quoin.conf
            chmod 640 /etc/quoin/quoin.conf
        fi
        chgrp quoin /etc/quoin
        chmod 2770 /etc/quoin
    fi
}
