"""The reasons why a call has no answer. A deny is an answer, never an error."""


class WritError(Exception):
    """Writ gave no answer."""


class UnavailableError(WritError):
    """No node answered within the deadline. The message has each node's failure."""


class RefusedError(WritError):
    """A node refused the call: invalid input, the service's own API key, or a rate limit."""

    def __init__(self, status: int, code: str, message: str) -> None:
        super().__init__(status, code, message)
        self.status = status
        self.code = code
        self.message = message

    def __str__(self) -> str:
        return f"Writ refused the call with {self.status} {self.code}: {self.message}"


class TokenRefusedError(RefusedError):
    """A consistency token is invalid or covers lost writes. Later answers may lack its writes.

    If the client itself held the token, it has dropped it.
    """


class CursorExpiredError(WritError):
    """The cursor is too old for every node that answered, so changes were missed.

    Take a new cursor, and then read your entities again.
    """
