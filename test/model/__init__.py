"""A seeded, model-based test of the whole server. See README.md."""

from .cluster_operations import FullClusterStory
from .cluster_story import ClusterStory
from .failure import Failure
from .full_story import Story

__all__ = ["ClusterStory", "Failure", "FullClusterStory", "Story"]
