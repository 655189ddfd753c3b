"""A sample for suite_test.py. One of its tests fails on purpose."""

import socket

import pytest

pytestmark = pytest.mark.namespaces("net")


def test_passes_without_the_network_of_the_machine():
    with socket.socket() as one, pytest.raises(OSError, match="unreachable"):
        one.connect(("127.0.0.1", 1))


def test_fails():
    pytest.fail("the wrong value")


def test_is_skipped():
    pytest.skip("the reason of the skip")
