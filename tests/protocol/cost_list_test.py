"""cost_cases.py names every command. Unlike cost_test.py, this needs no counting server."""

import pytest

import cost_cases

pytestmark = pytest.mark.quoin_only


def test_every_command_has_a_case_or_a_reason_to_have_none(r):
    found = set()
    for row in r("COMMAND"):
        found.update([subcommand[0].decode() for subcommand in row[9]] or [row[0].decode()])
    measured = {case[0].split(":")[0] for case in cost_cases.ALL + cost_cases.CROWDS}
    exempt = set(" ".join(cost_cases.EXEMPT.values()).split()) | set(cost_cases.DOCUMENTED)
    missing = ", ".join(sorted(found - measured - exempt))
    assert not missing, (f"nothing is known about the cost of {missing}: add a case with n items, "
                         "or a reason to have none, to tests/lib/cost_cases.py")
    stale = ", ".join(sorted((measured | exempt) - found) + sorted(measured & exempt))
    assert not stale, f"cost_cases.py names what does not exist, or is measured and exempt: {stale}"
