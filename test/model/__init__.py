"""A seeded, model-based test of the whole server. See README.md."""

from .failure import Failure
from .story import Story

__all__ = ["Failure", "Story"]
