"""Code that the end-to-end tests and the benchmarks share."""

import os

import pytest

# Without root, the tests could otherwise not trace `writ`, or read its descriptors in /proc.
os.environ["WRIT_DEBUGGABLE"] = "true"

pytest.register_assert_rewrite("support.cluster", "support.trail", "support.writers")
