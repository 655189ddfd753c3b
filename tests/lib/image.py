"""The result of `make image`, for a file that is ISOLATED and has called prepare_namespaces()."""

import functools
import json
import os
import shlex
import subprocess
import tempfile

from machine import MEMORY, packed, read, run, write

LAYOUT, BUNDLE = f"{MEMORY}/image/layout", f"{MEMORY}/image/bundle"
# Control groups would outlast the namespaces of a killed test.
CRUN = ["crun", "--root", f"{MEMORY}/crun", "--cgroup-manager", "disabled"]


@functools.cache
def image_manifest():
    """What `docker load` reads: RepoTags, and Config and Layers as paths in LAYOUT."""
    os.makedirs(LAYOUT)
    run("tar", "-xf", packed("image", "*-image-*"), "-C", LAYOUT)
    return json.loads(read(f"{LAYOUT}/manifest.json"))[0]


def image_settings():
    """User, Env, Entrypoint, WorkingDir, Volumes and ExposedPorts."""
    return json.loads(read(f"{LAYOUT}/{image_manifest()['Config']}"))["config"]


@functools.cache
def image_root():
    """The path of the unpacked image. The tests of a file share it."""
    run("umoci", "unpack", "--image", f"{LAYOUT}:{image_manifest()['RepoTags'][0]}", BUNDLE)
    return f"{BUNDLE}/rootfs"


def root_with_mount_points(mounts):
    """They stay for later containers, which could not read a file that crun has created."""
    root = image_root()
    for target, source in mounts.items():
        if os.path.isdir(source):
            os.makedirs(root + target, exist_ok=True)
        elif not os.path.exists(root + target):
            write(root + target, "")
    return root


def in_crun(command, mounts, host_name="quoin", variables={}):
    """The words that run a command as the user of the image, with a read-only root, in the network
    of the caller. Their only child is the first process of a new namespace. `mounts` maps paths in
    the container to paths outside."""
    root, bundle = root_with_mount_points(mounts), tempfile.mkdtemp(dir=MEMORY)
    config = json.loads(read(f"{BUNDLE}/config.json"))
    config.update(root={"path": root, "readonly": True}, hostname=host_name,
                  linux={"namespaces": [{"type": kind} for kind in ("pid", "ipc", "uts", "mount")]})
    config["process"].update(args=command, terminal=False, capabilities={}, rlimits=[])
    config["process"]["env"] += map("=".join, variables.items())
    config["mounts"] = [one for one in config["mounts"] if one["destination"] in ("/proc", "/dev")]
    config["mounts"] += [{"destination": target, "source": source, "options": ["bind"]}
                         for target, source in mounts.items()]
    write(f"{bundle}/config.json", json.dumps(config))
    # crun refuses a mix of both versions of control groups, even if it uses none.
    return ["unshare", "--mount", "sh", "-c", 'mount -r -t cgroup2 none /sys/fs/cgroup; exec "$@"',
            "sh", *CRUN, "run", "--no-new-keyring", "--bundle", bundle, os.path.basename(bundle)]


def in_unpacked_root(command, mounts, host_name="quoin", variables={}):
    """The same as in_crun(), with fewer demands on the kernel."""
    root, settings = root_with_mount_points(mounts), image_settings()
    script = [f"hostname {host_name}", f"mount --bind -o ro {root} {root}"]
    for target, source in {"/proc": "/proc", "/dev": "/dev", **mounts}.items():
        script.append(f"mount --bind {source} {root}{target}")
    user, group = settings["User"].split(":")
    script.append(shlex.join([
        "exec", "env", "-i", *settings["Env"], *map("=".join, variables.items()), "unshare",
        "--root", root, "--wd", settings["WorkingDir"], "-S", user, "-G", group, *command]))
    return ["unshare", "--uts", "--pid", "--fork", "--mount-proc", "sh", "-ec", "\n".join(script)]


@functools.cache
def crun_refusal():
    """Why crun cannot start a container here, or None."""
    done = subprocess.run(in_crun(["quoin-server", "--version"], {}), stdin=subprocess.DEVNULL,
                          capture_output=True, text=True)
    return f"crun has failed: {done.stderr}" if done.returncode else None


def in_container(*arguments, **named):
    return (in_unpacked_root if crun_refusal() else in_crun)(*arguments, **named)
