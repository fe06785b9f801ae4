"""The table of documents, and its test data."""

from itertools import cycle, product

from sqlalchemy import Engine, create_engine, select
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column

QUARTERS = ["Q1", "Q2", "Q3", "Q4"]
SUBJECTS = [
    *("Budget", "Roadmap", "Hiring plan", "Customer interviews", "Launch checklist", "Goals"),
    *("Retrospective", "Travel plan", "Market survey", "Training notes", "Risks", "Tool review"),
]
AUTHORS = [("alice", "design"), ("bob", "design"), ("carol", "sales"), ("bob", "design")]


class Base(DeclarativeBase):
    pass


class Document(Base):
    __tablename__ = "documents"

    id: Mapped[int] = mapped_column(primary_key=True)
    title: Mapped[str]
    body: Mapped[str]
    owner: Mapped[str] = mapped_column(index=True)
    team: Mapped[str] = mapped_column(index=True)
    confidential: Mapped[bool]


def open_database(path: str) -> Engine:
    """Creates the database with 48 documents, unless it has some."""
    engine = create_engine(f"sqlite:///{path}")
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
                    team=team,
                    confidential=number % 7 == 0,
                )
                for number, ((quarter, subject), (owner, team)) in enumerate(samples, 1)
            )
    return engine
