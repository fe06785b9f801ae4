"""Code that the end-to-end tests and the benchmarks share."""

import pytest

pytest.register_assert_rewrite("support.cluster", "support.trail", "support.writers")
