"""Reads /metrics.

    found = scrape(server)                                  # a Server with the directive http-port
    found["quoin_database_keys", ("database", "0")]         # the name, then the labels in order
"""

import re

from quoin import same
from web import get

SAMPLE = re.compile(r"(\w+)(?:\{(.*)\})? (\S+)")
LABEL = re.compile(r'(\w+)="((?:[^"\\]|\\.)*)"')


def scrape_text(server):
    response = get(int(server.directives["http-port"]), "/metrics")
    same(response.status, 200)
    return response.body.decode()


def scrape(server):
    """(name, (label, value), …) -> number. The key of a series without labels is its name."""
    found = {}
    for line in scrape_text(server).splitlines():
        if not line.startswith("#"):
            name, labels, value = SAMPLE.fullmatch(line).groups()
            key = (name, *LABEL.findall(labels)) if labels else name
            assert key not in found, f"{key} appears twice"
            found[key] = float(value)
    return found


def name_of(key):
    return key if isinstance(key, str) else key[0]


def labels_of(key):
    return {} if isinstance(key, str) else dict(key[1:])
