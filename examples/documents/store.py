"""The tables of documents and shares, and their test data."""

from itertools import cycle, product

from sqlalchemy import Engine, ForeignKey, Index, create_engine, inspect, select
from sqlalchemy.orm import (
    DeclarativeBase,
    Mapped,
    Session,
    column_property,
    mapped_column,
    relationship,
)

QUARTERS = ["Q1", "Q2", "Q3", "Q4"]
SUBJECTS = [
    *("Budget", "Roadmap", "Hiring plan", "Customer interviews", "Launch checklist", "Goals"),
    *("Retrospective", "Travel plan", "Market survey", "Training notes", "Risks", "Tool review"),
]
AUTHORS = [("alice", "design"), ("bob", "design"), ("carol", "sales"), ("bob", "design")]


class Base(DeclarativeBase):
    pass


class Share(Base):
    __tablename__ = "shares"
    __table_args__ = (Index("by_grantee", "grantee", "document_id"),)

    document_id: Mapped[int] = mapped_column(ForeignKey("documents.id"), primary_key=True)
    # `user/NAME` or `group/NAME`.
    grantee: Mapped[str] = mapped_column(primary_key=True)


class Document(Base):
    __tablename__ = "documents"

    id: Mapped[int] = mapped_column(primary_key=True)
    title: Mapped[str]
    body: Mapped[str]
    owner: Mapped[str] = mapped_column(index=True)
    team: Mapped[str] = mapped_column(index=True)
    confidential: Mapped[bool]
    tenant: Mapped[str]
    # The random part of the public link.
    link: Mapped[str | None] = mapped_column(unique=True)
    public: Mapped[bool] = column_property(link.is_not(None))
    shares: Mapped[list[Share]] = relationship(cascade="all, delete-orphan")


def open_database(path: str) -> Engine:
    """Creates the database with 48 documents, unless it has some."""
    engine = create_engine(f"sqlite:///{path}")
    if inspect(engine).get_table_names() == ["documents"]:
        raise SystemExit("The data is from an earlier release. Delete ./documents-demo.")
    Base.metadata.create_all(engine)
    with Session(engine) as db, db.begin():
        if db.scalar(select(Document.id).limit(1)) is None:
            samples = zip(product(QUARTERS, SUBJECTS), cycle(AUTHORS))
            db.add_all(
                Document(
                    id=number,
                    title=f"{subject}, {quarter}",
                    body=f"This is test document {number}.",
                    owner=owner,
                    tenant="acme",
                    team=team,
                    confidential=number % 7 == 0,
                )
                for number, ((quarter, subject), (owner, team)) in enumerate(samples, 1)
            )
    return engine
