"""Runs the programs of this folder, which use cmocka. -k finds one by the names of its tests."""

import pytest

import tap
from options import built

# `make test-full` runs these only with AddressSanitizer.
SLOW = ["config_rewrite_test", "elements_test", "exec_changes_test",
        "exec_leadership_property_test", "exec_paged_failure_test", "exec_paging_test",
        "exec_participant_property_test", "exec_undo_test", "leveldb_log_test",
        "random_choice_test", "restore_test", "script_engine_test", "store_leveldb_test",
        "store_property_test", "value_property_test"]


@pytest.mark.parametrize("name", tap.programs("unit/**/*_test.c",
                                              **dict.fromkeys(SLOW, [pytest.mark.soak])))
def test_unit(name):
    tap.check(built(f"unit/{name}"))


@pytest.mark.full
@pytest.mark.repeats_others
@pytest.mark.parametrize("name", tap.programs("unit/**/*_test.c"))
def test_with_address_sanitizer(name):
    tap.check(built(f"unit/{name}", "asan"))
