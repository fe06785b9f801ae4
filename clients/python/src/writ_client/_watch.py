"""The state of a watch, without I/O. The sync and async clients share it."""

from ._errors import RefusedError, UnavailableError, WritError
from ._log import LOG
from ._replies import ChangeBatch

PAUSE_MIN = 0.25
PAUSE_MAX = 5.0


class Watch:
    def __init__(self, cursor: str | None) -> None:
        self.cursor = cursor
        self._pause = PAUSE_MIN

    def advance(self, batch: ChangeBatch) -> bool:
        """Moves past the batch, and returns whether it has events or a new cursor."""
        is_news = bool(batch.events) or batch.cursor != self.cursor
        self.cursor, self._pause = batch.cursor, PAUSE_MIN
        return is_news

    def pause_after(self, error: WritError) -> float:
        """Returns the seconds until the next try, or raises an error that would only repeat."""
        is_throttled = isinstance(error, RefusedError) and error.status == 429
        if not (is_throttled or isinstance(error, UnavailableError)):
            raise error
        LOG.warning("the watch tries again: %s", error)
        pause, self._pause = self._pause, min(2 * self._pause, PAUSE_MAX)
        return pause
