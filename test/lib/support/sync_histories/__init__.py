"""Servers to move from (sources.py), what people do there (life.py), and what they see here (view.py)."""
