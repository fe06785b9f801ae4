"""The application's questions to Writ. The rules themselves are policies, in account.json."""

from sqlalchemy import ColumnElement, Dialect
from store import Document
from writ_client import Client
from writ_client.sqlalchemy import Columns

RESOURCE = "arn:aws:docs:::document/{id}"
# Policies see these columns as condition keys, in plans and in checks.
KEYS = {
    "aws:ResourceTag/owner": Document.owner,
    "aws:ResourceTag/team": Document.team,
    "aws:ResourceTag/confidential": Document.confidential,
}
TEAMS = ["design", "sales"]


class Access:
    """The permissions of one principal. Each method makes one call to Writ."""

    def __init__(self, writ: Client, dialect: Dialect, principal: str) -> None:
        self.writ = writ
        self.columns = Columns(dialect, {"id": Document.id, **KEYS})
        self.principal = principal

    def filter(self, action: str) -> ColumnElement[bool]:
        """Returns a SQL condition for the documents on which `allows` would be true."""
        plan = self.writ.plan(
            principal=self.principal,
            action=action,
            resource=RESOURCE,
            # Documents have no other tags. Without this, Writ refuses a policy that tests one.
            absent=["aws:ResourceTag/*"],
            **self.columns.fields,
        )
        return self.columns.filter(plan)

    def allows(self, action: str, document: Document) -> bool:
        return self.writ.check(
            principal=self.principal,
            action=action,
            resource=RESOURCE.format(id=document.id),
            context={key: getattr(document, column.key) for key, column in KEYS.items()},
        ).allowed

    def teams(self) -> list[str]:
        """Returns the teams in which the principal may create a document."""
        decisions = self.writ.batch(
            [
                {
                    "principal": self.principal,
                    "action": "docs:CreateDocument",
                    "resource": f"arn:aws:docs:::team/{team}",
                }
                for team in TEAMS
            ]
        )
        return [team for team, allowed in zip(TEAMS, decisions, strict=True) if allowed]
