"""A client for Writ's authorization checks and operations.

`writ_client.asgi` has the middleware, and `writ_client.sqlalchemy` has the filter for plans.
"""

from ._client import AsyncClient, Client
from ._errors import (
    CursorExpiredError,
    RefusedError,
    TokenRefusedError,
    UnavailableError,
    WritError,
)
from ._replies import ChangeBatch, ChangeEvent, Decision, ErrorDetail, Plan, Statement, WaitOutcome
from ._requests import Check, Context, PlanRequest, SignedRequest, Subject, WaitOptions
from ._signing import AccessKey

__all__ = [
    "AccessKey",
    "AsyncClient",
    "ChangeBatch",
    "ChangeEvent",
    "Check",
    "Client",
    "Context",
    "CursorExpiredError",
    "Decision",
    "ErrorDetail",
    "Plan",
    "PlanRequest",
    "RefusedError",
    "SignedRequest",
    "Statement",
    "Subject",
    "TokenRefusedError",
    "UnavailableError",
    "WaitOptions",
    "WaitOutcome",
    "WritError",
]
