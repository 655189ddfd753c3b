"""The models of tla/, and traces of the C code against them (tla/README.md)."""

import re
import warnings

import pytest

import tap
from options import OPTIONS, built

pytestmark = pytest.mark.idle


@pytest.mark.repeats_others
def test_each_model_finds_what_its_row_says():
    tap.check("tla/check", computes=True)


@pytest.mark.soak
@pytest.mark.parametrize("row", ["Raft_gap_commit_old_term_by_counting",
                                 "Raft_gap_change_before_noop", "Lease_gap_restart_votes_at_once"])
def test_a_deep_gap_is_found(row):
    tap.check("tla/check", "--deep", row, computes=True)


@pytest.mark.repeats_others
def test_the_output_of_tlc_is_understood():
    tap.check("tla/tlc_test.mjs")


@pytest.mark.parametrize("model, program, soak_seeds", [
    ("SnapshotOrdering", "durable_trace", 8), ("Forwarding", "forward_trace", 30),
    ("Transactions", "txn_trace", 30)])
def test_the_model_allows_what_the_code_does(model, program, soak_seeds):
    seeds = [f"{OPTIONS.seed}:{soak_seeds}"] if OPTIONS.soak else []
    output = tap.check("tla/trace", model, built(f"faults/{program}"), *seeds, computes=True)
    for advice in re.findall("to save the search.*", output):
        warnings.warn(f"{advice} of the translator for {model}")
