"""The application's questions to Writ. The rules themselves are policies, in account.json."""

from sqlalchemy import ColumnElement
from sqlalchemy.dialects import sqlite
from store import Document, Share
from writ_client import Client, Snapshot
from writ_client.sqlalchemy import ModelResource, Related

# Policies see these columns as condition keys, in plans and in checks.
DOCUMENTS = ModelResource(
    sqlite.dialect(),
    "arn:aws:docs:::document/{id}",
    {
        "id": Document.id,
        "aws:ResourceTag/tenant": Document.tenant,
        "aws:ResourceTag/owner": Document.owner,
        "aws:ResourceTag/team": Document.team,
        "aws:ResourceTag/confidential": Document.confidential,
        "docs:Public": Document.public,
        "docs:SharedWith": Related(Document.shares, Share.grantee),
    },
    # Documents have no other tags. Without this, a `Deny` on another tag would apply.
    absent=["aws:ResourceTag/*"],
)


class Access:
    """The permissions of one principal. Each method makes one call to Writ."""

    def __init__(self, writ: Client, principal: str) -> None:
        self.writ = writ
        self.principal = principal

    def filter(self, action: str) -> ColumnElement[bool]:
        """Returns a SQL condition for the documents on which `allows` would be true."""
        return DOCUMENTS.filter(self.writ.plan(**DOCUMENTS.plan(action, principal=self.principal)))

    def allows(self, action: str, document: Document) -> bool:
        return bool(self.writ.check(**DOCUMENTS.check(action, document, principal=self.principal)))

    def buttons(self, document: Document) -> set[str]:
        actions = ["docs:EditDocument", "docs:ShareDocument"]
        return self.writ.allowed_actions(DOCUMENTS, actions, [document], principal=self.principal)[
            0
        ]

    def may_create(self, document: Document) -> bool:
        """Decides on the document as the database stores it. A deny rolls the session back."""
        action = "docs:CreateDocument"
        return bool(self.writ.check_create(DOCUMENTS, action, document, principal=self.principal))

    def may_change(self, before: Snapshot, document: Document) -> bool:
        """Decides on the document both before and after the change."""
        action, principal = "docs:EditDocument", self.principal
        return bool(
            self.writ.check_update(DOCUMENTS, action, before, document, principal=principal)
        )
