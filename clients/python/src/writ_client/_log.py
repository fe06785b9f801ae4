"""The library's logger."""

import functools
import logging

LOG = logging.getLogger("writ_client")


@functools.lru_cache(1024)
def warn_once(message: str) -> None:
    """For a mistake in a declaration or a policy, which every request would repeat."""
    LOG.warning("%s", message)
