"""flake8 must refuse this, and mypy has no reason to."""

import os  # expect: F401

LONG = "This line is longer than test/flake8 allows, which is a hundred and ten columns in all."  # expect: E501
