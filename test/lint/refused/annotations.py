"""mypy must refuse this, and flake8 has no reason to."""


def untyped(n):  # expect: no-untyped-def
    return n


def wrong(n: int) -> str:
    return n  # expect: return-value
