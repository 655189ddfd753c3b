"""Runs each fuzz target with the random inputs of driver.c. `make fuzz` uses libFuzzer instead."""

import pytest

import tap
from options import OPTIONS, built


@pytest.mark.full
@pytest.mark.parametrize("name", tap.programs("fuzz/*_fuzz.c"))
def test_no_input_crashes(name):
    tap.check(built(f"fuzz/{name}"), "--seed", OPTIONS.seed,
              "--inputs", 100_000 if OPTIONS.soak else 3_000, computes=True)
