"""A pytest hook for conversations.py: a release's tests of rights see only the commands that it had.

Those tests compare the server's commands with a list of their own, which can't have the newer ones.
"""

from __future__ import annotations

from typing import Any

TESTS = "test_the_table_is_what_it_should_be", "test_nobody_does_what_is_not_theirs_over_http"


def pytest_runtest_call(item: Any) -> None:
    if getattr(item, "originalname", None) in TESTS:
        module = item.module
        item.funcargs["table"] = [c for c in item.funcargs["table"] if module.key(c) in module.WHO]
