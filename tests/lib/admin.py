"""Runs utils/quoin-admin.

    done = admin("inspect", server.data)            # a CompletedProcess with text
    report = admin_json("status", "-u", url(server), code=0)
"""

import json
import subprocess

from options import path_of

ADMIN = path_of("quoin-admin")


def admin(*words, code=None, timeout=120, **options):
    """Runs the tool. With `code`, this must be its exit code."""
    done = subprocess.run([ADMIN, *map(str, words)], capture_output=True, text=True,
                          timeout=timeout, **options)
    assert code is None or done.returncode == code, (done.returncode, done.stdout, done.stderr)
    return done


def admin_json(*words, code=0, **options):
    return json.loads(admin(*words, "--json", code=code, **options).stdout)


def url(server, login=""):
    """login is "", "PASSWORD@" or "USER:PASSWORD@"."""
    return f"redis://{login}127.0.0.1:{server.port}"
