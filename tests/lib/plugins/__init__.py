"""The parts of conftest.py."""
