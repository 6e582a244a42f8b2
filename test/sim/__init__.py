"""Runs tests in a deterministic simulation (README.md). Tests cause faults through mk.sim."""
