"""A client for Writ's authorization checks and operations.

`writ_client.asgi` has the middleware, and `writ_client.sqlalchemy` has the filter for plans.
`writ_client.testing` has clients that need no node, and `writ_client.pytest_plugin` has a fixture
with a real cluster.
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
from ._requests import (
    Authentication,
    Check,
    Context,
    PlanRequest,
    ResourceOptions,
    SignedRequest,
    Subject,
    WaitOptions,
)
from ._resource import Field, Relation, Resource, Snapshot, Stored
from ._signing import AccessKey

__all__ = [
    "AccessKey",
    "AsyncClient",
    "Authentication",
    "ChangeBatch",
    "ChangeEvent",
    "Check",
    "Client",
    "Context",
    "CursorExpiredError",
    "Decision",
    "ErrorDetail",
    "Field",
    "Plan",
    "PlanRequest",
    "RefusedError",
    "Relation",
    "Resource",
    "ResourceOptions",
    "SignedRequest",
    "Snapshot",
    "Statement",
    "Stored",
    "Subject",
    "TokenRefusedError",
    "UnavailableError",
    "WaitOptions",
    "WaitOutcome",
    "WritError",
]
