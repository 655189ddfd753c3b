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
# `make test` runs these, and only the soak adds AddressSanitizer, with which they are slow.
SLOW_IF_SANITIZED = ["all_shards_test", "cache_limits_test", "dump_test", "exec_answers_test",
                     "exec_churn_test", "exec_conversion_test", "exec_keys_test", "exec_load_test",
                     "exec_service_reads_test", "glob_test", "paged_types_test", "queue_type_test"]


@pytest.mark.sanitizers("asan")
@pytest.mark.parametrize("name", tap.programs("unit/**/*_test.c",
                                              **dict.fromkeys(SLOW, [pytest.mark.soak])))
def test_unit(name):
    tap.check(built(f"unit/{name}"))


@pytest.mark.full
@pytest.mark.repeats_others
@pytest.mark.parametrize("name", [one for one in tap.programs("unit/**/*_test.c")
                                  if one.values[0] not in SLOW_IF_SANITIZED])
def test_with_address_sanitizer(name, monkeypatch):
    """The search for uses of the stack after a return is slow. The soak has it, in test_unit."""
    monkeypatch.setenv("ASAN_OPTIONS", "detect_stack_use_after_return=0")
    tap.check(built(f"unit/{name}", "asan"))
